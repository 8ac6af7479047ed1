# Substitutes for the images that would come from a registry. images.sh prepares the context.
ARG PYTHON_IMAGE=scratch

FROM scratch AS base
ADD root.tar /
# pip trusts what this machine trusts, as it must behind a proxy.
COPY ca-certificates.crt /etc/ssl/machine.crt
ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin PIP_CERT=/etc/ssl/machine.crt PIP_BREAK_SYSTEM_PACKAGES=1
# The node also uses this as its pause image.
CMD ["sleep", "infinity"]

FROM ${PYTHON_IMAGE} AS tools
COPY helm /helm/helm
COPY kustomize /app/kustomize
