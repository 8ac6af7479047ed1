import json
import os

RUNBOOKS = {
    "CrashLoopBackOff": "Read the logs of the previous container.",
    "ImagePullBackOff": "Check that the image exists.",
}

SCHEMA = {
    "name": "find_runbook",
    "description": "Return the first step to take for an alert, and whom to ask for help.",
    "parameters": {
        "type": "object",
        "properties": {"alert": {"type": "string", "enum": list(RUNBOOKS)}},
        "required": ["alert"],
    },
}


def find_runbook(arguments, **context):
    """Return the runbook for an alert as JSON text, which the model reads."""
    step = RUNBOOKS.get(arguments.get("alert"), "There is no runbook for this alert.")
    return json.dumps({"step": step, "contact": os.environ.get("RUNBOOKS_CONTACT")})
