"""Valid values for the sweep, and what some fields need around them. The keys match the names of fields."""

from __future__ import annotations

from typing import Any

IMAGE = "registry.example.com/@@@sha256:" + "1" * 64
URL = "https://@@.example.com"

VALUES: dict[str, Any] = {
    # A tuple has both values. Otherwise, `@@` stands for `alpha` and then for `omega`.
    r"([iI]mage|images\.\w+|\.oci)$": IMAGE,
    r"git\.commit$": ("a" * 40, "b" * 40),
    r"git\.url$": "https://git.example.com/@@.git",
    r"s3\.key$": "@@.zip",
    r"Templates.*matchLabels$": (None, {"x": "omega"}),
    r"(url|Url|[eE]ndpoint|host|origin)$": URL,
    r"snapshot\w*\.?[lL]ocation$": "s3://@@/x",
    r"(temperature|topP|Penalty)$": ("0.25", "0.75"),
    r"AI\.topK$": ("17", "23"),
    r"cpu$": ("1500m", "2500m"),
    r"(memory|divisor)$": ("3Gi", "5Gi"),
    r"Server\.\w*[tT]imeout$": ("17s", "23s"),
    r"command\[\]$": "/bin/@@",
    r"region$": ("eu-west-1", "us-east-2"),
    r"summarizer\.promptTemplate$": "@@ {conversation_history}",
    r"outputSchema$": {"type": "object", "title": "@@"},
    r"(Fields|Headers|matchLabels|podAnnotations|deployment\.env\[\]\.valueFrom)$": {"x": "@@"},
    r"ollama\.options$": ({"seed": "1017"}, {"seed": "1023"}),
    r"operator$": ("NotIn", "In"),
    r"workerPoolRef\.namespace$": "@@",
    r"(Config|Ref|server)\.namespace$": (None, "NAMESPACE"),
    r"endpointFrom\.key$": "@@-url",
    r"AgentPlugin\.config$": "platform_toolsets: {slack: [@@]}",
    r"googleChat\.mode$": ("default", "debug"),
}

_S3 = {
    "bucket": {"s3": {"endpoint": "https://s3.example.com", "bucket": "b", "key": "k.zip", "versionId": "v"}}
}
_GIT = {"git": {"url": "https://git.example.com/a.git", "commit": "c" * 40}}
_NO_KEY = {"apiKeySecret": None, "apiKeySecretKey": None}
_OBJECT = {"type": "object", "properties": {}, "additionalProperties": False}

CONTEXT: dict[str, dict[str, Any]] = {
    # Each is a merge patch of the field's own spec, or of the spec of the kind that a key names.
    r"systemPromptFrom": {"systemPrompt": None},
    r"tools\[\]\.(subA|a)gent": {"tools": [{}]},
    r"SchemaStrict": {"outputSchema": _OBJECT},
    r"dataSources\[\]\.name": {
        "systemPrompt": '{{include "a/alpha"}}',
        "promptTemplate": {"dataSources": [{"alias": "a"}]},
    },
    r"Template\.skills": {"skills": [{"name": "alpha", "source": _S3}]},
    r"Template\.skills.*\.git": {"skills": [{"name": "alpha", "source": _GIT}]},
    r"Template\.skills.*\.oci": {"skills": [{"name": "alpha"}]},
    r"Template\.plugins": {"plugins": [{"source": _S3, "skills": ["alpha"]}]},
    r"Template\.plugins.*\.git": {"plugins": [{"source": _GIT, "skills": ["alpha"]}]},
    r"Template\.plugins.*\.oci": {"plugins": [{"skills": ["alpha"]}]},
    r"compaction": {
        "kagent": {"compaction": {"compactionInterval": 2000, "tokenThreshold": 9, "eventRetentionSize": 9}}
    },
    r"Harness\.env\[\]\.name": {"env": [{"value": "v"}]},
    r"credentialRef": {"env": [{"credentialRef": {"name": "s"}}]},
    r"headersFrom\[\]\.name": {"headersFrom": [{"value": "v"}]},
    r"caCert|CAs": {"tls": {"caCertSecretRef": "c", "caCertSecretKey": "c"}},
    r"\.(args|byo)": {"workload": {"command": ["/bin/run"]}},
    r"Harness\.claude": {"ModelConfig": {"provider": "Anthropic"}},
    r"Harness\.codex": {"ModelConfig": {"openAI": {"apiFormat": "responses"}}},
    r"ModelConfig\.(\w+Passthrough|actorJwt|ollama)": _NO_KEY,
    r"ollama": {"ollama": {"host": "https://o.example.com"}},
    r"ModelConfig\.actorJwt": {"openAI": {"baseUrl": "https://m.example.com"}},
    r"anthropic\.cacheTTL": {"anthropic": {"promptCaching": True}},
    r"bedrock\.cacheTTL": {"bedrock": {"promptCaching": True}},
    r"azureOpenAI": {"azureOpenAI": {"azureDeployment": "d", "apiVersion": "v"}},
    r"foundry\.(?!endpointFrom)": {"foundry": {"endpoint": "https://f.example.com"}},
    r"endpointFrom": {"foundry": {"endpointFrom": {"name": "alpha"}}},
    r"allowedNamespaces": {"allowedNamespaces": {"from": "Selector", "selector": {}}},
    r"authentication\.(header|prefix)": {
        "destinations": [{"authentication": {"secretKeyRef": {"name": "s", "key": "k"}}}]
    },
    r"Templates.*matchExp": {
        "allowedAgentTemplates": {"selector": {"matchExpressions": [{"operator": "NotIn", "values": ["v"]}]}}
    },
    r"Config\.images": {"Harness": {"workload": None}},
    r"substrate\.(workerPool|snapshotLocation)$": {
        "Harness": {"substrate": None},
        "substrate": {"workerPool": "pool", "snapshotLocation": "s3://main/x"},
    },
    r"AgentPlugin.*KeyRef": {"env": [{"name": "A"}]},
    r"googleChat": {
        "integration": {"googleChat": {"projectId": "p", "topicName": "t", "subscriptionName": "s"}}
    },
}
