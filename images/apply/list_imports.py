"""Print the source files of the packages named in the arguments, and of what they import, for `compileall`.

Without bytecode, every start on a read-only root would compile them again. Compiling every installed module,
as pip does, would mostly add generated API clients that are never imported.
"""

import importlib
import pkgutil
import sys

# The first two run when they are imported, and no image here has Claude's SDK or Codex's.
SKIPPED = {"__main__", "migrations", "sdk"}

IMPORTED_ON_FIRST_USE = {
    "kagent_apply": (
        "dulwich.repo",
        "kubernetes.client.api.custom_objects_api",
        "mcp.server.streamable_http_manager",
        "opentelemetry.exporter.otlp.proto.grpc.trace_exporter",
        "sqlalchemy.dialects.postgresql.psycopg",
    ),
    "kagent_runtime": (
        "openai.resources.chat",
        "pydantic_ai.models.anthropic",
        "pydantic_ai.models.bedrock",
        "pydantic_ai.models.google",
    ),
}

for package in sys.argv[1:]:
    for module in pkgutil.walk_packages(importlib.import_module(package).__path__, f"{package}."):
        if SKIPPED.isdisjoint(module.name.split(".")):
            importlib.import_module(module.name)
    for name in IMPORTED_ON_FIRST_USE.get(package, ()):
        importlib.import_module(name)

for imported in list(sys.modules.values()):
    source = getattr(imported, "__file__", None)
    if isinstance(source, str) and source.endswith(".py"):
        sys.stdout.write(f"{source}\n")
