# What the operator of kube-agents 0.71.0 did on kube-apiserver 1.34.3, transcribed from one run without Pods.
#
# agent, otherAgents, plugins: how the objects differ from a minimal PlatformAgent with one plugin, `tickets`.
# degraded: the reason that the operator gave to each plugin that it marked as degraded.
# operator: whatever else went wrong. Without this field or `degraded`, every plugin was `Applied` without a notice.
# ours: the reasons for which `render --strict` fails.
# differs: why only one of us objects.

differences:
  warning: The operator applies the plugin without a notice, although it does not work as written. We warn.
  volume: The agent and the plugin use one name for two volumes, so one of them is lost.
  image: The operator does not check an image's reference, but no Pod could pull this one.
  dropped: The operator drops this variable without a notice.
  source: We refuse a `valueFrom` without a source, which gives the variable no value.
  agent: We do not repeat the validation of the PlatformAgent itself, whose failure is visible in the cluster.
  cluster: One project may describe several clusters, so we accept one agent in each namespace.

scenarios:
  our example:
    agent: {harness: {tuning: {platform: {maxTurns: 150}}}, integration: {googleChat: {enabled: true, projectId: example-project, topicName: agent-chat, subscriptionName: agent-chat-platform, allowedUsers: [oncall@example.com]}}}
    plugins: {"pubsubadapter": {"metadata": {"annotations": {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}}, "image": "registry.example.com/plugins/pubsub-adapter:2.0.1@sha256:2222222222222222222222222222222222222222222222222222222222222222", "config": "platforms:\n  pubsub:\n    enabled: true\nplatform_toolsets:\n  pubsub:\n  - pubsub\n"}, "runbooks": {"metadata": {"annotations": {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}}, "image": "registry.example.com/plugins/runbooks:1.4.0@sha256:1111111111111111111111111111111111111111111111111111111111111111", "env": [{"name": "RUNBOOKS_CONTACT", "value": "oncall@example.com"}], "config": "platform_toolsets:\n  api_server:\n  - runbooks\n"}, "stockoutinvestigator": {"metadata": {"annotations": {"kustomize.toolkit.fluxcd.io/substitute": "disabled"}}, "image": "registry.example.com/plugins/stockout-investigator:0.9.2@sha256:3333333333333333333333333333333333333333333333333333333333333333", "targetProfile": "platform", "env": [{"name": "STOCKOUT_LOOKBACK", "value": "6h"}], "config": "platforms:\n  pubsub:\n    extra:\n      subscriptions:\n        stockouts:\n          subscription: stockouts\n          agent_profile: platform\n          dispatch: kanban\nplatform_toolsets:\n  pubsub:\n  - stockout\n"}}
  no plugin:
    plugins: {}
  copied:
    plugins: {aaa: {}, bbb: {targetProfile: platform, imagePullPolicy: Always}, ccc: {targetProfile: cluster-b}}
  mounted:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: 'true'}}}
    plugins: {aaa: {}, bbb: {targetProfile: platform, imagePullPolicy: Always}, ccc: {targetProfile: cluster-b}}
  annotation in another case:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: ' True '}}}
  annotation with another word:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: 'yes'}}}
  other home:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: 'true'}}, harness: {hermes: {agentHome: /srv/agent/}}}
  unknown profile:
    plugins: {tickets: {targetProfile: billing}}
    ours: [ProfileNotFound]
    differs: warning
  profile default:
    plugins: {tickets: {targetProfile: default}}
    operator: the CRD refused the plugin
    ours: [InvalidSpec]
  longest profile:
    plugins: {tickets: {targetProfile: cluster-aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}}
  front door:
    agent: {harness: {experimental: {platformFrontDoor: true}}}
    plugins: {tickets: {targetProfile: platform, config: 'platform_toolsets: {slack: [tickets]}'}}
  front door, default profile:
    agent: {harness: {experimental: {platformFrontDoor: true}}}
    ours: [PluginNotServed]
    differs: warning
  limits and memory:
    agent: {harness: {memory: {provider: hindsight}, tuning: {default: {maxTurns: 9}, platform: {apiMaxRetries: 4}, cluster: {maxTurns: 7}}}}
    plugins: {aaa: {}, bbb: {targetProfile: platform, imagePullPolicy: Always}, ccc: {targetProfile: cluster-b}}
  longest name, copied:
    plugins: {aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: {}}
  longest name, mounted:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: 'true'}}}
    plugins: {aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: {}}
  name too long:
    plugins: {aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: {}}
    operator: the CRD refused the plugin
    ours: [InvalidPluginName]
  name with a hyphen:
    plugins: {my-plugin: {}}
    operator: the CRD refused the plugin
    ours: [InvalidPluginName]
  built-in names:
    plugins: {hermesotel: {}, sessionstore: {}, sessionotelbridge: {}, toolcallaudit: {}, incidentcontext: {}, bootstraponboarding: {}, propened: {}, chatmetrics: {}, evalruntag: {}, modelidentity: {}}
    degraded: {hermesotel: DuplicatePluginName, sessionstore: DuplicatePluginName, sessionotelbridge: DuplicatePluginName, toolcallaudit: DuplicatePluginName, incidentcontext: DuplicatePluginName, bootstraponboarding: DuplicatePluginName, propened: DuplicatePluginName, chatmetrics: DuplicatePluginName, evalruntag: DuplicatePluginName, modelidentity: DuplicatePluginName}
    ours: [DuplicatePluginName]
  bundled names:
    plugins: {agentroster: {}, legacyslashcommands: {}, stager: {}}
  mistyped agent:
    plugins: {tickets: {agentRef: platform-agnet}}
    degraded: {tickets: AgentNotFound}
    ours: [AgentNotFound]
  plugin in another namespace:
    plugins: {tickets: {metadata: {namespace: other}}}
    degraded: {tickets: AgentNotFound}
    ours: [AgentNotFound]
  empty image, copied:
    plugins: {tickets: {image: ''}}
    operator: the Deployment was refused for its image
    ours: [ImagePullFailed]
  empty image, mounted:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: 'true'}}}
    plugins: {tickets: {image: ''}}
    ours: [ImagePullFailed]
    differs: image
  image with a space:
    plugins: {tickets: {image: 'registry.example.com/plugin:1@sha256:7777777777777777777777777777777777777777777777777777777777777777 '}}
    ours: [ImagePullFailed]
    differs: image
  never pull:
    agent: {metadata: {annotations: {kubeagents.x-k8s.io/enable-image-volumes: 'true'}}}
    plugins: {tickets: {imagePullPolicy: Never}}
  own variables:
    plugins: {tickets: {env: [{name: TICKETS_QUEUE, value: x}, {name: my.dotted-name, value: x}, {name: 1ST, value: x}, {name: with space, value: x}, {name: EMPTY}, {name: COPY, value: $(HOME)}]}}
  repeated variable:
    plugins: {tickets: {env: [{name: A, value: x}, {name: B, value: x}, {name: A, value: y}]}}
  variable of two plugins:
    plugins: {aaa: {env: [{name: A, value: x}]}, bbb: {env: [{name: A, valueFrom: {secretKeyRef: {name: own, key: token}}}]}}
    ours: [PluginConflict]
    differs: warning
  variable with an equals sign:
    plugins: {tickets: {env: [{name: A=B, value: x}]}}
    operator: the Deployment was refused for its name
    ours: [InvalidSpec]
  value and source:
    plugins: {tickets: {env: [{name: A, value: x, valueFrom: {secretKeyRef: {name: own, key: token}}}]}}
    operator: the Deployment was refused for its valueFrom
    ours: [InvalidSpec]
  reserved variables:
    plugins: {tickets: {env: [{name: HTTPS_PROXY, value: x}, {name: https_proxy, value: x}, {name: HERMES_X, value: x}, {name: PYTHONUNBUFFERED, value: x}, {name: GCP_PROJECT_ID, value: x}]}}
    operator: ignored a variable
    ours: [ReservedEnvName]
  local cluster:
    agent: {harness: {clusterName: kind, location: kind, projectId: kind}}
    plugins: {tickets: {env: [{name: GCP_PROJECT_ID, value: x}, {name: GKE_LOCATION, value: x}]}}
  leader's variables, one replica:
    plugins: {tickets: {env: [{name: ENABLE_LEADER_ELECTION, value: x}, {name: LEADER_ELECTION_LEASE_NAME, value: x}, {name: LEADER_ELECTION_NAMESPACE, value: x}]}}
  leader's variables, two replicas:
    agent: {deployment: {availability: {replicas: 2}}}
    plugins: {tickets: {env: [{name: ENABLE_LEADER_ELECTION, value: x}, {name: LEADER_ELECTION_LEASE_NAME, value: x}, {name: LEADER_ELECTION_NAMESPACE, value: x}]}}
  forwarded variable:
    agent: {deployment: {env: [{name: KAGE_SLACK_UX, value: y}]}}
    plugins: {tickets: {env: [{name: KAGE_SLACK_UX, value: x}]}}
    operator: ignored a variable
    ours: [ReservedEnvName]
  forwarded variable from a Secret:
    agent: {deployment: {env: [{name: KAGE_SLACK_UX, valueFrom: {secretKeyRef: {name: own, key: token}}}]}}
    plugins: {tickets: {env: [{name: KAGE_SLACK_UX, value: x}]}}
  variable that is not forwarded:
    agent: {deployment: {env: [{name: TICKETS_QUEUE, value: x}]}}
    plugins: {tickets: {env: [{name: TICKETS_QUEUE, value: x}]}}
  tracing switch:
    plugins: {tickets: {env: [{name: OTEL_SDK_DISABLED, value: x}]}}
    ours: [ReservedEnvName]
    differs: dropped
  tracing switch with a collector:
    agent: {telemetry: {otlpEndpoint: 'http://collector.example.com:4318'}}
    plugins: {tickets: {env: [{name: OTEL_SDK_DISABLED, value: x}]}}
  collector of the plugin:
    plugins: {tickets: {env: [{name: OTEL_EXPORTER_OTLP_ENDPOINT, value: x}, {name: OTEL_EXPORTER_OTLP_PROTOCOL, value: x}]}}
    operator: ignored a variable
    ours: [ReservedEnvName]
  Slack's home:
    agent: {integration: {slack: {enabled: true, botTokenSecretRef: {name: chat, key: token}, appTokenSecretRef: {name: chat, key: token}, allowedUsers: [U0123ABC], homeChannel: C0123ABC}}}
    plugins: {tickets: {env: [{name: SLACK_HOME_CHANNEL, value: x}, {name: SLACK_BOT_TOKEN, value: x}]}}
    operator: ignored a variable
    ours: [ReservedEnvName]
  Slack's home by name:
    agent: {integration: {slack: {enabled: true, botTokenSecretRef: {name: chat, key: token}, appTokenSecretRef: {name: chat, key: token}, allowedUsers: [U0123ABC], homeChannel: '#ops'}}}
    plugins: {tickets: {env: [{name: SLACK_HOME_CHANNEL, value: x}]}}
  Teams in Hermes:
    agent: {integration: {teams: {enabled: true, appIdSecretRef: {name: teams, key: token}, appPasswordSecretRef: {name: teams, key: token}, allowedUsers: [a], tenantId: t, backend: hermes}}}
    plugins: {tickets: {env: [{name: TEAMS_ALLOWED_USERS, value: x}, {name: TEAMS_TENANT_ID, value: x}, {name: TEAMS_HOME_CHANNEL, value: x}]}}
    operator: ignored a variable
    ours: [ReservedEnvName]
  Teams without a backend:
    agent: {integration: {teams: {enabled: true, appIdSecretRef: {name: teams, key: token}, appPasswordSecretRef: {name: teams, key: token}, allowedUsers: [a], tenantId: t}}}
    plugins: {tickets: {env: [{name: TEAMS_ALLOWED_USERS, value: x}]}}
  GitHub organization:
    agent: {integration: {github: {gitRepo: 'https://github.com/example/fleet'}}}
    plugins: {tickets: {env: [{name: GITHUB_ORG, value: x}]}}
    operator: ignored a variable
    ours: [ReservedEnvName]
  GitLab group:
    agent: {integration: {forges: [{name: lab, provider: gitlab, namespace: ops, credentialsRef: {name: forge}}]}}
    plugins: {tickets: {env: [{name: GITHUB_ORG, value: x}]}}
  own Secret:
    plugins: {tickets: {env: [{name: TICKETS_TOKEN, valueFrom: {secretKeyRef: {name: tickets, key: token}}}]}}
  agent's Secret:
    plugins: {tickets: {env: [{name: TICKETS_TOKEN, valueFrom: {secretKeyRef: {name: platform-agent-secrets, key: token}}}]}}
    operator: platform-agent is ForbiddenVolumeMount
    ours: [ForbiddenVolumeMount]
  Slack's Secret:
    agent: {integration: {slack: {enabled: true, botTokenSecretRef: {name: chat, key: token}, appTokenSecretRef: {name: chat, key: token}, allowedUsers: [U0123ABC]}}}
    plugins: {tickets: {env: [{name: TICKETS_TOKEN, valueFrom: {secretKeyRef: {name: chat, key: token}}}]}}
    operator: platform-agent is ForbiddenVolumeMount
    ours: [ForbiddenVolumeMount]
  forge's Secret:
    agent: {integration: {forges: [{name: lab, provider: gitlab, namespace: ops, credentialsRef: {name: forge}}]}}
    plugins: {tickets: {env: [{name: TICKETS_TOKEN, valueFrom: {secretKeyRef: {name: forge, key: token}}}]}}
    operator: platform-agent is ForbiddenVolumeMount
    ours: [ForbiddenVolumeMount]
  MCP server's Secret:
    agent: {integration: {mcpServers: [{name: datadog, site: datadoghq.com, credentialsRef: {name: metrics, key: token}}]}}
    plugins: {tickets: {env: [{name: TICKETS_TOKEN, valueFrom: {secretKeyRef: {name: metrics, key: token}}}]}}
    operator: platform-agent is ForbiddenVolumeMount
    ours: [ForbiddenVolumeMount]
  shell's keys:
    plugins: {tickets: {env: [{name: TICKETS_TOKEN, valueFrom: {secretKeyRef: {name: platform-agent-shell-authorized-keys, key: token}}}]}}
  agent's Secret in a refused plugin:
    plugins: {sessionstore: {env: [{name: A, valueFrom: {secretKeyRef: {name: platform-agent-secrets, key: token}}}]}, tickets: {}}
    operator: platform-agent is ForbiddenVolumeMount
    ours: [DuplicatePluginName]
  Secret without a name:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {secretKeyRef: {key: token}}}]}}
    operator: the Deployment was refused for its secretKeyRef.name
    ours: [InvalidSpec]
  Secret with an underscore:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {secretKeyRef: {name: tickets_token, key: token}}}]}}
    operator: the Deployment was refused for its secretKeyRef.name
    ours: [InvalidSpec]
  Secret in capitals:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {secretKeyRef: {name: TicketsToken, key: token}}}]}}
    operator: the Deployment was refused for its secretKeyRef.name
    ours: [InvalidSpec]
  Secret key with a slash:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {secretKeyRef: {name: tickets, key: api/token}}}]}}
    operator: the Deployment was refused for its secretKeyRef.key
    ours: [InvalidSpec]
  Secret with an empty key:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {secretKeyRef: {name: tickets, key: ''}}}]}}
    operator: the Deployment was refused for its secretKeyRef.key
    ours: [InvalidSpec]
  ConfigMap:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {configMapKeyRef: {name: tickets, key: token, optional: true}}}]}}
  ConfigMap without a name:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {configMapKeyRef: {key: queue}}}]}}
    operator: the Deployment was refused for its configMapKeyRef.name
    ours: [InvalidSpec]
  ConfigMap key with a space:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {configMapKeyRef: {name: tickets, key: main queue}}}]}}
    operator: the Deployment was refused for its configMapKeyRef.key
    ours: [InvalidSpec]
  Pod's name:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]}}
  Pod's label:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fieldRef: {fieldPath: 'metadata.labels[''app'']'}}}]}}
  Pod's label with a dot:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fieldRef: {fieldPath: metadata.labels.app}}}]}}
    operator: the Deployment was refused for its fieldRef.fieldPath
    ours: [InvalidSpec]
  Pod's mistyped field:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fieldRef: {fieldPath: spec.nodename}}}]}}
    operator: the Deployment was refused for its fieldRef.fieldPath
    ours: [InvalidSpec]
  Pod's field in another version:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fieldRef: {apiVersion: apps/v1, fieldPath: metadata.name}}}]}}
    operator: the Deployment was refused for its fieldRef.fieldPath
    ours: [InvalidSpec]
  resource:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 1Mi}}}]}}
  mistyped resource:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {resourceFieldRef: {resource: limit.memory}}}]}}
    operator: the Deployment was refused for its resourceFieldRef.resource
    ours: [InvalidSpec]
  odd divisor:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {resourceFieldRef: {resource: limits.memory, divisor: 512Mi}}}]}}
    operator: the Deployment was refused for its resourceFieldRef.divisor
    ours: [InvalidSpec]
  file in no volume:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fileKeyRef: {volumeName: settings, path: a.env, key: A}}}]}}
    operator: the Deployment was refused for its fileKeyRef.volumeName
    ours: [InvalidSpec]
  file in the plugin, copied:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {fileKeyRef: {volumeName: plugin-tickets, path: a.env, key: A}}}]}}
  empty source:
    plugins: {tickets: {env: [{name: TICKETS_VALUE, valueFrom: {}}]}}
    ours: [InvalidSpec]
    differs: source
  three subtrees:
    plugins: {"p0": {"config": "approvals: {mode: manual}\nplatforms: {webhook: {enabled: true}}\nplatform_toolsets: {cli: [a]}"}}
  three subtrees in a profile:
    plugins: {"p0": {"config": "approvals: {mode: manual}\nplatforms: {webhook: {enabled: true}}\nplatform_toolsets: {cli: [a]}", "targetProfile": "platform"}}
  lists of two plugins:
    plugins: {p0: {config: 'platform_toolsets: {cli: [a, b]}'}, p1: {config: 'platform_toolsets: {cli: [b, c, c]}'}}
  scalars of two plugins:
    plugins: {p0: {config: 'approvals: {mode: manual}'}, p1: {config: 'approvals: {mode: smart}'}}
    ours: [PluginConflict]
    differs: warning
  list over a mapping:
    plugins: {p0: {config: 'platforms: {hook: {a: 1}}'}, p1: {config: 'platforms: {hook: [a]}'}}
    ours: [PluginConfigErases]
    differs: warning
  YAML 1.1:
    plugins: {p0: {config: 'approvals: {mode: off, code: 010, id: 12345678901234567890, version: 1.10, day: 2026-01-02, time: 1:30, n: 1e3, h: 0x1F}'}}
  keys that are not strings:
    plugins: {p0: {config: 'approvals: {1: a, true: b, 1.5: c}'}}
  anchors:
    plugins: {"p0": {"config": "approvals: &a {mode: manual}\nplatforms: {hook: {<<: *a, b: 1}}"}}
  anchor in an ignored key:
    plugins: {"p0": {"config": "x: &a [t]\nplatform_toolsets: {cli: *a}"}}
    operator: ignored a key
    ours: [PluginConfigDropped]
  repeated key:
    plugins: {"p0": {"config": "approvals: {mode: manual}\napprovals: {timeout: 5}"}}
  two documents:
    plugins: {"p0": {"config": "approvals: {mode: manual}\n---\napprovals: {timeout: 5}"}}
  only a comment:
    plugins: {p0: {config: '# nothing'}}
  not YAML:
    plugins: {p0: {config: 'approvals: [a'}}
    operator: ignored the config
    ours: [PluginConfigInvalid]
  a list:
    plugins: {p0: {config: '- approvals'}}
    operator: ignored the config
    ours: [PluginConfigInvalid]
  infinity:
    plugins: {p0: {config: 'approvals: {timeout: .inf}'}}
    operator: ignored the config
    ours: [PluginConfigInvalid]
  ignored key:
    plugins: {"p0": {"config": "agent: {max_turns: 5}\napprovals: {mode: manual}"}}
    operator: ignored a key
    ours: [PluginConfigDropped]
  key in capitals:
    plugins: {p0: {config: 'Approvals: {mode: manual}'}}
    operator: ignored a key
    ours: [PluginConfigDropped]
  null platforms:
    plugins: {p0: {config: 'platforms:'}}
    ours: [PluginConfigErases]
    differs: warning
  null toolsets:
    plugins: {p0: {config: 'platform_toolsets: {cli: }'}}
    ours: [PluginConfigErases]
    differs: warning
  turns on Slack:
    plugins: {p0: {config: 'platforms: {slack: {enabled: true}}'}}
  overridden approval:
    plugins: {p0: {config: 'approvals: {cron_mode: deny}'}}
    ours: [PluginNotServed]
    differs: warning
  equals sign:
    plugins: {p0: {config: 'approvals: {sign: ''=''}'}}
    ours: [PluginConfigUnmergeable]
    differs: warning
  route:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: alerts}}}}}'}}
  route by topic:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {topic: projects/other-project/topics/alerts}}}}}'}}
  route of another project:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: projects/other-project/subscriptions/alerts}}}}}'}}
  route with a topic's path:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: projects/example-project/topics/alerts}}}}}'}}
    operator: ignored a route
    ours: [PluginConfigDropped]
  route with a digit first:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: 5xx-alerts}}}}}'}}
    operator: ignored a route
    ours: [PluginConfigDropped]
  route with a short name:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: ci}}}}}'}}
    operator: ignored a route
    ours: [PluginConfigDropped]
  route with a variable:
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: ''${ALERTS_SUBSCRIPTION}''}}}}}'}}
    operator: ignored a route
    ours: [PluginConfigDropped]
  route of the drift detector:
    agent: {harness: {driftDetector: {enabled: true, subscription: drift}}}
    plugins: {tickets: {config: 'platforms: {pubsub: {enabled: true, extra: {subscriptions: {alerts: {subscription: drift}}}}}'}}
    operator: ignored a route
    ours: [PluginConfigDropped]
  same volume name:
    agent: {deployment: {extraVolumes: [{name: plugin-tickets, emptyDir: {}}]}}
    ours: [PluginMountConflict]
    differs: volume
  same mount path:
    agent: {deployment: {extraVolumes: [{name: own, emptyDir: {}}], extraVolumeMounts: [{name: own, mountPath: /opt/data/plugins/tickets}]}}
    operator: the Deployment was refused for its volumeMounts
    ours: [PluginMountConflict]
  same container name:
    agent: {deployment: {initContainers: [{name: stage-tickets, image: busybox}]}}
  own hash:
    agent: {deployment: {podAnnotations: {kubeagents.x-k8s.io/config-hash: fixed}}}
    ours: [ConfigHashOverridden]
    differs: warning
  scaled to zero:
    agent: {deployment: {scaleToZero: true}}
  on hold:
    agent: {hold: {all: true, reason: test}}
  chat in debug mode:
    agent: {integration: {googleChat: {mode: Debug}}}
    operator: the CRD refused the PlatformAgent
    differs: agent
  Slack without tokens:
    agent: {integration: {slack: {enabled: true}}}
    operator: the CRD refused the PlatformAgent
    differs: agent
  shell sandbox off:
    agent: {harness: {experimental: {shellSandbox: {enabled: false}}}}
    operator: platform-agent is ShellSandboxCannotBeDisabled
    differs: agent
  operator's account:
    agent: {security: {serviceAccountName: kube-agents-operator-sa}}
  egress to everywhere:
    agent: {security: {egressPolicy: Allowlist, egressAllowlist: {extraRules: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]}}}
    operator: platform-agent is EgressAllowlistRefused
    differs: agent
  forge's Secret in the agent:
    agent: {integration: {forges: [{name: lab, provider: gitlab, namespace: ops, credentialsRef: {name: forge}}]}, deployment: {env: [{name: T, valueFrom: {secretKeyRef: {name: forge, key: token}}}]}}
    operator: platform-agent is ForbiddenVolumeMount
    differs: agent
  second agent:
    otherAgents: {staging: {}}
    plugins: {tickets: {}, notes: {agentRef: staging}}
    operator: staging is AnotherPlatformAgentInNamespace
    ours: [AnotherPlatformAgentInNamespace]
  second agent in another namespace:
    otherAgents: {staging: {metadata: {namespace: other}}}
    plugins: {tickets: {}, notes: {metadata: {namespace: other}, agentRef: staging}}
    operator: the operator may not write in that namespace
    differs: cluster
