"""Build fake credentials at run time, so that secret scanners do not flag the repository."""

import random
import string


def fake_token(prefix: str, length: int, alphabet: str = string.ascii_letters + string.digits) -> str:
    """Return `prefix` and `length` random characters, which are the same in every run."""
    rng = random.Random(prefix)
    return prefix + "".join(rng.choice(alphabet) for _ in range(length))


def pem_marker(edge: str, kind: str = "") -> str:
    """Return the BEGIN or END line of a private key. `kind` is an algorithm, such as RSA."""
    label = f"{kind} PRIVATE KEY".strip()
    return f"-----{edge} {label}-----"
