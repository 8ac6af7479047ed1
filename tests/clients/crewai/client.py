"""Call the function through which a crew's agents delegate."""

import json
import os
import sys
from contextlib import redirect_stdout

from crewai.a2a.auth import BearerTokenAuth
from crewai.a2a.utils.delegation import execute_a2a_delegation
from crewai.events import crewai_event_bus

auth = BearerTokenAuth(token=os.environ["AGENT_TOKEN"])
replies, context_id = [], None
with redirect_stdout(sys.stderr):  # CrewAI prints its progress.
    for text in sys.argv[1:]:
        result = execute_a2a_delegation(os.environ["AGENT_URL"], auth, 120, text, context_id=context_id)
        context_id = result["history"][-1].context_id
        replies.append(result.get("result") or result["error"])
    crewai_event_bus.flush()
print(json.dumps(replies))
