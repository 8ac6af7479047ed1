# A temporary database that runs in a restricted Pod.
ARG PYTHON_IMAGE=docker.io/library/python:3.13-slim

FROM ${PYTHON_IMAGE}
# LLVM is most of the installation, and only compiles expensive queries.
RUN apt-get update && apt-get install --yes --no-install-recommends postgresql && apt-get clean \
 && rm -rf /var/lib/apt/lists/* /var/lib/postgresql /usr/lib/*/libLLVM* /usr/lib/*/libz3* && useradd --uid 65532 kagent
CMD cd /usr/lib/postgresql/*/bin && ./initdb --no-sync --encoding UTF8 /tmp/data \
 && echo "host all all all trust" >> /tmp/data/pg_hba.conf && exec ./postgres -D /tmp/data -h "*" -k /tmp
