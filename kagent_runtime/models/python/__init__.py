"""Call the models of the `python` engine through pydantic-ai.

`requests.py` sends a request and retries it, and `models.py` creates the client for each provider.
`chat_completions.py` and `reasoning.py` adapt that client to servers that imitate OpenAI's API. The agent
loop is not here but in `kagent_runtime.agent.loop`, because all engines share it.
"""
