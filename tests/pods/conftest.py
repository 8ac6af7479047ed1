"""Fixtures for the tests that run in Pods. Only `make test-pods` collects them."""

from __future__ import annotations

import base64
import io
import os
import zipfile
from collections.abc import Iterator

import pytest
import trustme

from tests.apply.server.auth import jwts
from tests.pods.cluster import (
    ADDRESSES,
    apply,
    core_object,
    create_namespace,
    get,
    restricted_pod,
    service,
    shell,
    wait_for_pod,
)
from tests.support import REPOSITORY
from tests.trial import read_service_urls

if "PODS_KUBECONFIG" not in os.environ:
    collect_ignore_glob = ["test_*.py"]


@pytest.fixture(scope="package", autouse=True)
def own_cluster() -> Iterator[None]:
    """Keep every command away from the user's cluster, even if a test file is named explicitly."""
    if "PODS_KUBECONFIG" not in os.environ:
        pytest.skip("run `make test-pods`")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KUBECONFIG", os.environ["PODS_KUBECONFIG"])
        patch.setenv("KUBECACHEDIR", os.environ["PODS_KUBECONFIG"] + ".cache")
        for name in list(os.environ):
            if name.startswith("KAGENT_APPLY_"):
                patch.delenv(name)
        yield


def pytest_exception_interact(report: pytest.TestReport) -> None:
    """Add the cluster's state to a failure, because the cluster is deleted afterwards."""
    if "PODS_KUBECONFIG" not in os.environ:
        return
    report.sections.append(
        ("cluster", shell("kubectl get pods -A; kubectl events -A --types Warning | sed /ClusterDNS/d"))
    )
    for pod in get("pods -A --field-selector metadata.namespace!=kube-system")["items"]:
        name = "{name} -n {namespace}".format(**pod["metadata"])
        report.sections.append((name, shell(f"kubectl logs {name} --all-containers --tail 20 || true")))


@pytest.fixture(scope="package")
def credentials() -> dict[str, str]:
    """Create the files of a Secret: certificates for every host and client, and an OIDC key and token."""
    authority = trustme.CA()
    server = authority.issue_cert(*ADDRESSES)
    claims = jwts.current_claims("https://issuer.example.com", aud="kagent-apply", groups=["agent-team"])
    return {
        "ca.crt": authority.cert_pem.bytes().decode(),
        "tls.crt": server.cert_chain_pems[0].bytes().decode(),
        "tls.key": server.private_key_and_cert_chain_pem.bytes().decode(),
        "client.pem": authority.issue_cert("client").private_key_and_cert_chain_pem.bytes().decode(),
        "jwks": jwts.key_set(jwts.jwk("RS256")).decode(),
        "token": jwts.sign_token(claims),
    }


def _zip_fakes() -> str:
    """Return programs.py and the test modules that it imports, as a ZIP file in base64."""
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w", zipfile.ZIP_DEFLATED) as archive:
        for pattern in ("__init__", "pods/programs", "substrate/[a-z]*", "substrate_rules"):
            for path in REPOSITORY.glob(f"tests/**/{pattern}.py"):
                archive.writestr(str(path.relative_to(REPOSITORY)), path.read_bytes())
    return base64.b64encode(content.getvalue()).decode()


@pytest.fixture(scope="package")
def fakes(credentials: dict[str, str]) -> None:
    """Start programs.py behind the addresses of Substrate and OpenAI. Its Pod is also a client."""
    create_namespace("ate-system")
    # The gateway reads Secrets and Services.
    shell("kubectl create clusterrolebinding fakes --clusterrole edit --serviceaccount ate-system:default")
    tools, model = read_service_urls()
    pod = restricted_pod(
        "fakes",
        {"/tls": {"secret": {"secretName": "tls"}}, "/source": {"configMap": {"name": "source"}}},
        image="kagent-apply-local:trial",
        command=["python", "-m", "tests.pods.programs"],
        env=[
            {"name": "SSL_CERT_FILE", "value": "/tls/ca.crt"},
            {"name": "PYTHONPATH", "value": "/source/tests.zip"},
            {"name": "KAGENT_TOOLS_URL", "value": tools.geturl()},
            {"name": "GATEWAY_PORTS", "value": f"{tools.port} {model.port}"},
        ],
        startupProbe={"tcpSocket": {"port": 443}, "periodSeconds": 1, "failureThreshold": 180},
    )
    pod["spec"]["hostAliases"] = [
        {"ip": "127.0.0.1", "hostnames": ["api.openai.com", tools.hostname, model.hostname]},
        {"ip": ADDRESSES["kagent-apply.kagent"], "hostnames": ["kagent-apply.kagent"]},
    ]
    apply(
        core_object("Secret", "ate-system", "tls", stringData=credentials),
        core_object("ConfigMap", "ate-system", "source", binaryData={"tests.zip": _zip_fakes()}),
        service("api.ate-system.svc", "fakes", 443, 8443),
        service("atenet-router.ate-system.svc", "fakes", 443, 8444),
        service("api.openai.com", "fakes", 443, 443),
        pod,
    )
    wait_for_pod("fakes")
