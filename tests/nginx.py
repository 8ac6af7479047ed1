"""Run the machine's nginx, alone or as a web application firewall."""

from __future__ import annotations

import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.polling import wait_until
from tests.ports import free_port
from tests.support import find_program, skip_or_fail

_MODULE = Path("/usr/lib/nginx/modules/ngx_http_modsecurity_module.so")
_SETTINGS = Path("/etc/nginx/modsecurity.conf")
_OWASP_SETUP = Path("/etc/modsecurity/crs/crs-setup.conf")
_OWASP_RULES = Path("/usr/share/modsecurity-crs/rules")
_FIREWALL = """
load_module {module};
daemon off;
pid nginx.pid;
events {{}}
http {{
  access_log off;
  client_body_temp_path body;
  proxy_temp_path proxy;
  fastcgi_temp_path fastcgi;
  scgi_temp_path scgi;
  uwsgi_temp_path uwsgi;
  server {{
    listen 127.0.0.1:{port};
    modsecurity on;
    modsecurity_rules_file {rules};
    location / {{
      proxy_pass {upstream};
    }}
  }}
}}
"""


@contextmanager
def running_nginx(directory: Path, config: str, port: int) -> Iterator[None]:
    """Run nginx with `config` in `directory`, and wait until it listens on `port`."""
    nginx = shutil.which("/usr/sbin/nginx") or find_program("nginx")
    (directory / "nginx.conf").write_text(f"master_process off;\n{config}")

    def is_listening() -> bool:
        assert process.poll() is None
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen([nginx, "-p", directory, "-c", "nginx.conf", "-e", "stderr"]) as process:
        try:
            wait_until(is_listening)
            yield
        finally:
            process.kill()


@contextmanager
def behind_modsecurity(directory: Path, upstream: str) -> Iterator[str]:
    """Put ModSecurity and the OWASP rules, as Debian ships them, in front of a URL. Yield the new URL."""
    if not (_MODULE.exists() and _OWASP_RULES.exists()):
        skip_or_fail("the packages `libnginx-mod-http-modsecurity` and `modsecurity-crs` are not installed")
    # As shipped, it only logs what it would block, writes to /var/log and reports its version online.
    settings = _SETTINGS.read_text().replace("SecRuleEngine DetectionOnly", "SecRuleEngine On")
    settings = settings.replace("/var/log/nginx", str(directory))
    settings = settings.replace("SecStatusEngine On", "SecStatusEngine Off")
    shutil.copy(_SETTINGS.with_name("unicode.mapping"), directory)
    rules, port = directory / "rules.conf", free_port()
    rules.write_text(f"{settings}\nInclude {_OWASP_SETUP}\nInclude {_OWASP_RULES}/*.conf\n")
    config = _FIREWALL.format(module=_MODULE, port=port, rules=rules, upstream=upstream)
    with running_nginx(directory, config, port):
        yield f"http://localhost:{port}"  # The rules distrust a host that is given as an IP address.
