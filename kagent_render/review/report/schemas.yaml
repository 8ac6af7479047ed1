# The JSON Schemas of `show -o json` and `diff -o json`. A release may add keys without changing `version`.
show:
  $schema: https://json-schema.org/draft/2020-12/schema
  title: The output of kagent-render show
  type: object
  required: [version, agents, installations, unreviewed, diagnostics]
  properties:
    version: {const: 1}
    diagnostics: &diagnostics
      type: array
      description: Errors and warnings. After an error, agents may be missing.
      items:
        type: object
        required: [reason, severity, message]
    unreviewed: &unreviewed
      type: array
      description: Files that may affect agents, but could not be read.
      items:
        type: object
        required: [path, reason]
        properties:
          path: {type: string}
          reason: {type: string}
    installations:
      type: array
      description: One entry for each environment.
      items:
        type: object
        required: [environment, loginMode, shells, entrances]
        properties:
          environment: {type: string}
          deployed: {type: boolean, description: "False if neither kagent nor a selected agent has a deployer here."}
          loginMode: {type: [string, "null"], description: "Such as `none` or `trusted-proxy`. Null if kagent's controller was not found."}
          shells:
            type: array
            description: The agents that have a shell. That of a Harness bypasses tool lists and approvals.
            items: {type: object, required: [agent, harness]}
          entrances:
            type: array
            description: The ways from outside the cluster to kagent, an agent or a tool server. `guards` names the logins, address lists and mutual TLS that were found.
            items: {type: object, required: [service, way, guards, deployed, via]}
          ignoredValues:
            type: array
            description: The Helm values that look like switches for bundled agents, but that kagent's chart ignores. `switch` is the one that works, or empty.
            items: {type: object, required: [path, value, switch]}
    proposedConfig: {type: string, description: "A `kagent-render.yaml` that follows the remedies in `unreviewed`, or empty."}
    agents:
      type: array
      items:
        type: object
        required: [kind, id, namespace, name, project, labels, valid, abilities, deadEnds]
        properties:
          kind: &kind {enum: [Agent, PlatformAgent]}
          id: &id {type: string, description: "NAMESPACE/NAME, with the Harness between them if that is ambiguous."}
          namespace: {type: string}
          name: {type: string}
          project: {type: string}
          environment: {type: string, description: "The environments that this entry is about. Empty if there is only one."}
          labels: {type: object, additionalProperties: {type: string}}
          valid: {type: boolean, description: "Whether it compiles. If not, and kagent-apply serves it, its only ability is `unknown`."}
          deployed: {type: boolean, description: "False if Flux or Argo CD deploys kagent or agents, but not this one."}
          installedElsewhere: {const: true, description: "Only for a PlatformAgent of which the project has just plugins."}
          disabledTools: {type: array, description: The tools that it lists and its server turns off.}
          deadEnds:
            <<: &strings {type: array, items: {type: string}}
            description: The Services on the way to its MCP servers whose workloads are not in the repository.
          abilities:
            type: array
            description: One entry for each combination of `ability`, `approval` and `basis`.
            items:
              type: object
              required: [ability, namespaces, approval, assumed, basis, tools, delegated, summary, via]
              properties:
                ability: {enum: [read-secrets, change-cluster, run-code, send-data, write, unknown]}
                namespaces: {<<: *strings, description: '["*"] for the whole cluster. Empty if it is not about namespaces.'}
                approval: {type: boolean, description: A person must approve each call.}
                assumed: {type: boolean, description: "A role or account is not in the repository. `via` says which."}
                basis: {enum: [direct, indirect, assumed], description: "`indirect` takes an escalation, or a shell that bypasses a tool list."}
                tools: {<<: *strings, description: "`*` stands for tools whose names are unknown."}
                delegated: {type: boolean, description: "The agent has it, in some namespace, only through a sub-agent."}
                action: {type: string, description: "For people: what the agent can do. The wording may change."}
                where: {type: string, description: "For people: the namespaces or hosts. The wording may change."}
                summary: {type: string, description: For people. The wording may change.}
                via: {<<: *strings, description: "Each path that gives the agent this ability, with files and lines."}
          revision: {type: [string, "null"], description: "Only for an agent that kagent-apply serves. Null if it does not compile."}
          conditions:
            type: array
            description: With `revision`. Accepted, ResolvedRefs, Compatible and Prepared, which is false while the lock is stale.
            items: {type: object, required: [type, status, reason, message]}
          tree:
            type: array
            description: With `revision`. Each sub-agent, after its parent.
            items: {type: object, required: [path, template, isolation]}
          harness: {type: string}
          target: {type: string}
          engine: {type: string}
          image: &optional {type: [string, "null"]}
          agents:
            type: array
            description: The root agent, whose `path` is empty, and each of its sub-agents.
            items:
              type: object
              required: [path, sandbox, description, prompt, model, servers, skills, settings]
              properties:
                path: {type: string}
                sandbox: {type: string, description: The `path` of its entry in `sandboxes`.}
                description: {type: string}
                prompt: {type: string}
                model: {type: [object, "null"], required: [provider, name, endpoint]}
                skills: {type: array, items: {type: object, required: [name, source, digest]}}
                settings: &settings {type: array, items: {type: object, required: [topic, name, value]}}
                servers:
                  type: array
                  items:
                    type: object
                    required: [kind, name, url, tools]
                    properties:
                      tools:
                        type: array
                        items:
                          type: object
                          required: [name, requireApproval, access]
                          properties:
                            name: {type: string, description: "`*` means all tools."}
                            requireApproval: {type: boolean}
                            access:
                              enum: [read-only, additive, destructive, null]
                              description: What the tool's pin says, or null if it has none.
          sandboxes:
            type: array
            description: Each sandbox or Pod.
            items: {type: object, required: [path, secrets, hosts, hostsEnforced, builtinTools]}
          runtime:
            type: [object, "null"]
            description: The runtime's `capabilities`, and whether it meets each of `requirements` (null if untested).
          plugins: {type: array, description: Only for a PlatformAgent.}
          settings: *settings
diff:
  $schema: https://json-schema.org/draft/2020-12/schema
  title: The output of kagent-render diff
  type: object
  required: [version, verdict, differs, risky, risks, uncovered, base, head, agents, edits, effects, unchanged, diagnostics]
  properties:
    version: {const: 1}
    verdict: &sentence {type: string, description: For people. The wording may change.}
    differs: {type: boolean, description: "`--exit-code` fails."}
    risky: {type: boolean, description: "`--fail-on risk` fails."}
    risks:
      type: array
      description: The reasons why `--fail-on risk` fails.
      items:
        type: object
        required: [id, rule, message, object, agents, file, line, patches]
        properties:
          id: {type: string, description: "A digest of what is newly allowed, and for whom. It stays the same if the line moves."}
          rule: {enum: [ability, egress, credential, workload, setting, source, hidden-text, epoch, stale, unreviewed]}
          message: *sentence
          object: &block {type: string, description: "The title of its block, such as `ModelConfig shop/default`."}
          agents: &affected {type: array, items: {type: string}, description: The `id` of each agent that it affects.}
          file: {type: string}
          line: {type: integer}
          patches: &patches
            type: array
            description: The diffs of texts and files, in the format of `diff -u`.
            items: {type: object, required: [path, change, note, lines]}
    uncovered:
      type: array
      description: The changed files that may concern the agents, but that no lock covers. They were not reviewed.
      items: {type: string}
    base: &side {type: object, required: [name, commit]}
    head: *side
    agents:
      type: array
      items:
        type: object
        required: [id, change, revision]
        properties:
          id: {type: string, description: "NAMESPACE/NAME, followed by ` in PROJECT` if the project is in a subdirectory."}
          change: {enum: [added, removed, changed]}
          revision: {type: object, required: [base, head]}
    edits:
      type: array
      description: The lines of the locks that the review shows.
      items:
        type: object
        required: [object, agents, field, change, risky, before, after, note, patches]
        properties:
          object: *block
          agents: *affected
          field: {type: string}
          change: {enum: [added, removed, changed, null], description: "Null for a line that was not edited, but is new to an agent."}
          risky: {type: boolean}
          before: &shown {type: [string, "null"], description: "The value as text, without credentials. Null if `patches` show it."}
          after: *shown
          patches: *patches
    effects:
      type: array
      description: The consequences that are not risks, such as the withdrawal of earlier revisions.
      items: {type: object, required: [object, agents, message]}
    unchanged: {type: integer, description: The number of agents that are not listed.}
    diagnostics: *diagnostics
