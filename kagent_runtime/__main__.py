"""The `kagent-runtime` command, which is the program in our runtime image.

The runtime's libraries are an optional extra, so they are imported only after the arguments are parsed. That
lets `--help` work without them, and turns a missing library into a hint about what to install.
"""

import argparse
import atexit
import gc
import os

from kagent_runtime import ENGINES, __version__
from kagent_runtime.errors import ConfigError


def main() -> None:
    """Parse the arguments and serve the agent until the process is stopped."""
    gc.set_threshold(20_000)  # With the default of 700, collections take a tenth of the startup time.
    atexit.register(gc.freeze)  # skips the collections that Python runs while it shuts down
    parser = argparse.ArgumentParser(
        prog="kagent-runtime", description="Run the agent that KAGENT_CONFIG_JSON describes."
    )
    parser.add_argument("--version", action="version", version=f"%(prog)s {__version__}")
    parser.add_argument(
        "--engine",
        choices=[*ENGINES, "echo"],
        help="the engine to run (default: chosen by the Harness); `echo` repeats messages without a model",
    )
    arguments = parser.parse_args()
    # We use W3C's trace headers. OpenTelemetry fails to import if this names a format that it lacks, as `b3`.
    os.environ.pop("OTEL_PROPAGATORS", None)
    try:
        from kagent_runtime.process import run

        run(arguments.engine)
    except ModuleNotFoundError as error:
        parser.exit(2, f"error: `{error.name}` is not installed\nhint: install `kagent-gitops[runtime]`\n")
    except ConfigError as error:
        parser.exit(2, f"error: {error.message}\nhint: {error.hint}\n")


if __name__ == "__main__":
    main()
