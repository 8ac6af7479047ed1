"""Call an agent from unmodified frameworks, each in its own environment.

Each directory has a program that reads AGENT_URL and AGENT_TOKEN, and sends its arguments as messages. For
each way of calling the agent, it prints one JSON line with the replies. To upgrade a framework, run:

    uv pip compile --upgrade --universal --python-version 3.11 --generate-hashes --no-annotate --no-header \\
      --no-emit-index-url --output-file DIRECTORY/requirements.lock DIRECTORY/requirements.in
"""
