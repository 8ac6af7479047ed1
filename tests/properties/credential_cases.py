"""Repositories that each contain a credential in a place where users might put one."""

from __future__ import annotations

import base64
import json
from typing import Any, Final

from tests.properties import manifests as make
from tests.properties.manifests import Manifest
from tests.properties.repositories import CONFIG, one_file_each, to_yaml
from tests.sample_manifests import build_manifest
from tests.tokens import fake_token

WORD: Final = fake_token("sk-", 30)
"""A realistic credential. It replaces the text `WORD` in every case."""

ENCODED: Final = base64.b64encode(WORD.encode()).decode()

Files = dict[str, str]

BASE: Final = [
    make.harness("runtime"),
    make.model("OpenAI"),
    make.template("agent", ["runtime"], systemPrompt="Do one thing."),
]


def _files(*manifests: Manifest) -> Files:
    """Return the base repository with `manifests` added or replaced."""
    found = {path: content.decode() for path, content in one_file_each([*BASE, *manifests]).items()}
    return {"kagent-render.yaml": to_yaml([CONFIG]).decode(), **found}


def _single_file(*manifests: Manifest) -> Files:
    return {
        "kagent-render.yaml": to_yaml([CONFIG]).decode(),
        "all.yaml": to_yaml([*manifests, *BASE]).decode(),
    }


def _with_file(text: str, path: str = "secret.yaml") -> Files:
    return {**_files(), path: text}


def _in_one_line(one: Manifest) -> str:
    return json.dumps(one)


def _secret(name: str = "llm", **content: Any) -> Manifest:
    return build_manifest("v1", "Secret", name, **content)


def _template(**spec: Any) -> Manifest:
    return make.template("agent", ["runtime"], **spec)


def _model(provider: str, **spec: Any) -> Manifest:
    made = make.model(provider)
    for key, value in spec.items():
        made["spec"][key] = {**made["spec"].get(key, {}), **value} if isinstance(value, dict) else value
    return made


def _git(url: str) -> Manifest:
    return _template(skills=[{"name": "s", "source": {"git": {"url": url, "commit": "a" * 40}}}])


def _server(url: str, **spec: Any) -> tuple[Manifest, Manifest]:
    return (
        make.server("server", url=url, **spec),
        _template(tools=[make.mcp("server", "one")]),
    )


def _with_config(**spec: Any) -> Files:
    config = {**CONFIG, "spec": {**CONFIG["spec"], **spec}}
    return {**_files(), "kagent-render.yaml": to_yaml([config]).decode()}


_HEAD: Final = "apiVersion: v1\nkind: Secret\nmetadata: {namespace: team, name: llm}\n"
_INVALID: Final = make.template("faulty", ["missing"], extra=1)

SECRETS: Final[dict[str, Files]] = {
    "data in another file": _files(_secret(data={"token": ENCODED})),
    "stringData in another file": _files(_secret(stringData={"token": WORD})),
    "data in the same file": _single_file(_secret(data={"token": ENCODED}), _INVALID),
    "stringData in the same file": _single_file(_secret(stringData={"token": WORD}), _INVALID),
    "an annotation of kubectl": _files(
        build_manifest("v1", "Secret", "llm", data={})
        | {
            "metadata": {
                "namespace": "team",
                "name": "llm",
                "annotations": {"kubectl.kubernetes.io/last-applied-configuration": WORD},
            }
        }
    ),
    "a List": _with_file(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": [_secret(stringData={"token": WORD})]})
    ),
    "data that is a list": _with_file(_HEAD + "data: [WORD]"),
    "data that is text": _with_file(_HEAD + "data: WORD\nstringData: WORD"),
    "a field that Secrets do not have": _with_file(_HEAD + "dta: {token: WORD}"),
    "no namespace": _with_file("apiVersion: v1\nkind: Secret\nmetadata: {name: llm}\nstringData: {a: WORD}"),
    "no metadata": _with_file("apiVersion: v1\nkind: Secret\nstringData: {a: WORD}"),
    "metadata that is text": _with_file("apiVersion: v1\nkind: Secret\nmetadata: WORD\n"),
    "a name that is a list": _with_file(
        "apiVersion: v1\nkind: Secret\nmetadata: {name: [WORD], namespace: WORD}"
    ),
    "two Secrets of one name that a model needs": {
        **_single_file(_model("Bedrock"), _secret("aws", data={"AWS_ACCESS_KEY_ID": ENCODED})),
        "again.yaml": to_yaml([_secret("aws", stringData={"AWS_SECRET_ACCESS_KEY": WORD})]).decode(),
    },
    "a SealedSecret": _files(
        build_manifest("bitnami.com/v1alpha1", "SealedSecret", "llm", spec={"encryptedData": {"token": WORD}})
    ),
}
"""Secrets in valid YAML."""

_BROKEN: Final = {
    "an unknown alias": "token: *WORD",
    "a tag": "token: !WORD x",
    "a long tag": "token: !<tag:WORD> x",
    "an anchor on an alias": "token: &WORD *x",
    "a reserved first character": "token: @WORD",
    "a block header": "token: |WORD",
    "an escape": 'token: "\\WORD"',
    "a quote that does not end": 'token: "WORD',
    "a colon too many": "token: WORD: x",
    "a tab": "token:\n\tWORD: x",
    "two keys": "token: WORD\n  token: WORD",
    "the same key twice": "token: WORD\n  token: WORD",
    "a flow that does not end": "token: [WORD",
    "a key that is a list": "? [WORD]\n  : WORD",
    "a merge of text": "<<: WORD",
    "a date": "token: !!timestamp WORD",
    "binary": "token: !!binary WORD?",
    "an integer": "token: !!int WORD",
}

BROKEN: Final = {
    **{name: _with_file(f"{_HEAD}stringData:\n  {line}\n") for name, line in _BROKEN.items()},
    **{
        f"{name}, beside a template": _with_file(
            f"{to_yaml([_INVALID]).decode()}---\n{_HEAD}stringData:\n  {line}\n", "all.yaml"
        )
        for name, line in _BROKEN.items()
    },
    "a directive": _with_file(f"%WORD 1\n---\n{_HEAD}"),
    "a kind that is quoted oddly": _with_file(
        'apiVersion: v1\n"kind": "Sec\\u0072et"\nstringData: {a: "WORD}'
    ),
    "no kind at all": _with_file('apiVersion: v1\nstringData: {a: "WORD'),
}
"""Secrets in invalid YAML."""

_USER: Final = "https://someone:WORD@host.example.com/x"
_ODD: Final = "https:\\\\someone:WORD@host.example.com"

ADDRESSES: Final = {
    "git": _files(_git(_USER)),
    "git with backslashes": _files(_git(_ODD)),
    "git with a token as the user": _files(_git("https://WORD@host.example.com/x")),
    "oci": _files(_template(skills=[{"name": "s", "source": {"oci": f"u:WORD@host/x@sha256:{make.ZEROS}"}}])),
    "oci without a digest": _files(_template(skills=[{"name": "s", "source": {"oci": "u:WORD@host/x"}}])),
    "S3": _files(
        _template(
            plugins=[
                {
                    "source": {
                        "bucket": {"s3": {"bucket": "b", "key": "k", "versionId": "v", "endpoint": _USER}}
                    },
                    "skills": ["s"],
                }
            ]
        )
    ),
    "MCP server": _files(*_server(_USER)),
    "MCP server, without a scheme": _files(*_server("someone:WORD@host.example.com/x")),
    "model": _files(_model("OpenAI", openAI={"baseUrl": _USER})),
    "Azure": _files(_model("AzureOpenAI", azureOpenAI={"azureEndpoint": _USER})),
    "Ollama": _files(_model("Ollama", ollama={"host": "someone:WORD@host:11434"})),
    "SAP": _files(_model("SAPAICore", sapAICore={"authUrl": _USER})),
    "Foundry": _files(_model("Foundry", foundry={"endpoint": _USER})),
    "Foundry, from a ConfigMap": _files(
        _model("Foundry"), build_manifest("v1", "ConfigMap", "texts", data={"foundry": _USER})
    ),
    "snapshot location": _files(
        make.harness("runtime")
        | {
            "spec": {
                **make.harness("runtime")["spec"],
                "substrate": {"workerPoolRef": {"name": "p"}, "snapshotPolicy": {"location": _USER}},
            }
        }
    ),
    "image": _files(
        make.harness("runtime")
        | {"spec": {"python": {}, "workload": {"image": f"u:WORD@host/x@sha256:{make.ZEROS}"}}}
    ),
    "tools": _with_config(subAgents={"url": _USER}),
    "S3 of the configuration": _with_config(artifacts={"s3": {"endpoint": _USER}}),
    "snapshots of the configuration": _with_config(
        substrate={**CONFIG["spec"]["substrate"], "snapshotLocation": _USER}
    ),
    "images of the configuration": _with_config(images={"python": f"u:WORD@host/x@sha256:{make.ZEROS}"}),
    "mirror": _with_config(artifacts={"oci": {"mirrors": {"ghcr.io": _USER}}}),
    "mirrored registry": _with_config(artifacts={"oci": {"mirrors": {"u:WORD@ghcr.io": "x"}}}),
    "insecure registry": _with_config(artifacts={"oci": {"insecure": ["u:WORD@host"]}}),
    "a field that the configuration does not have": _with_config(token="WORD"),
}
"""URLs with user information. All must fail to render."""

_QUERY: Final = "https://host.example.com/x?access_token=WORD"

QUERIES: Final = {
    "git": _files(_git(_QUERY)),
    "git in one line": {
        **_files(),
        "agent.yaml": _in_one_line(
            make.template(
                "agent-2",
                ["runtime"],
                skills=[{"name": "s", "source": {"git": {"url": _QUERY, "commit": "a" * 40}}}],
            )
        ),
    },
    "git without a commit": _files(
        _template(skills=[{"name": "s", "source": {"git": {"url": _QUERY, "commit": "main"}}}])
    ),
    "S3": _files(
        _template(
            plugins=[
                {
                    "source": {
                        "bucket": {"s3": {"bucket": "b", "key": "k", "versionId": "v", "endpoint": _QUERY}}
                    },
                    "skills": ["s"],
                }
            ]
        )
    ),
    "MCP server with another scheme": _files(*_server("ftp://host.example.com/x?access_token=WORD")),
    "MCP server with TLS": _files(*_server("http://host.example.com/x?access_token=WORD", tls={})),
    "model with another scheme": _files(_model("OpenAI", openAI={"baseUrl": "ftp://h/x?access_token=WORD"})),
    "tools of the configuration": _with_config(subAgents={"url": "ftp://h/x?access_token=WORD"}),
}
"""URLs with a credential in their query, in repositories that fail."""


def _with_env(*entries: Any) -> Manifest:
    return make.harness("runtime", env=list(entries))


FAULTY_LITERALS: Final = {
    "env beside a reference": _files(
        _with_env({"name": "A", "value": "WORD", "credentialRef": {"name": "s", "key": "k"}})
    ),
    "env with a misspelt field": _files(_with_env({"name": "A", "valeu": "WORD"})),
    "env that is a list": _files(_with_env({"name": "A", "value": ["WORD"]})),
    "env twice": _files(_with_env({"name": "A", "value": "WORD"}, {"name": "A", "value": "WORD"})),
    "env with a reserved name": _files(_with_env({"name": "PORT", "value": "WORD"})),
    "env in one line with another error": {
        **_files(),
        "harness.yaml": _in_one_line(
            build_manifest(
                "kagent.dev/v1alpha2",
                "Harness",
                "h",
                spec={"python": {}, "workload": {"image": "latest"}, "env": [{"name": "A", "value": "WORD"}]},
            )
        ),
    },
    "azureAdToken": _files(_model("AzureOpenAI", azureOpenAI={"azureAdToken": "WORD"})),
    "azureAdToken that is a list": _files(_model("AzureOpenAI", azureOpenAI={"azureAdToken": ["WORD"]})),
    "a field that models do not have": _files(_model("OpenAI", apiKey="WORD")),
    "apiKeySecretKey without a name": _files(_model("OpenAI", defaultHeaders={"A": ["WORD"]})),
    "header with two values": _files(
        *_server("https://h/x", headersFrom=[{"name": "A", "value": "WORD", "valueFrom": {}}])
    ),
    "MCPServer": _files(
        build_manifest(
            "kagent.dev/v1alpha1",
            "MCPServer",
            "server",
            spec={"deployment": {"port": 0, "env": {"TOKEN": "WORD"}}, "transportType": "http"},
        )
    ),
}
"""Credential literals in manifests that are rejected."""

LITERALS: Final = {
    "env": _files(_with_env({"name": "API_TOKEN", "value": "WORD"})),
    "header": _files(*_server("https://h/x", headersFrom=[{"name": "Authorization", "value": "WORD"}])),
    "header of a model": _files(_model("OpenAI", defaultHeaders={"X-Api-Key": "WORD"})),
}
"""Credential literals in manifests that are otherwise valid."""

UNREACHABLE: Final = _files(
    _template(
        plugins=[
            {
                "source": {
                    "bucket": {
                        "s3": {
                            "bucket": "b",
                            "key": "k.zip",
                            "versionId": "v",
                            "endpoint": "http://127.0.0.1:1/?token=WORD",
                        }
                    }
                },
                "skills": ["s"],
            }
        ]
    )
)
"""A plugin in an unreachable object store."""
