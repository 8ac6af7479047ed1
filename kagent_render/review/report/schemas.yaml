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
  required: [version, verdict, differs, widens, risky, risks, base, head, roots, agents, unreviewed, unchanged, diagnostics]
  properties:
    version: {const: 1}
    verdict: {type: string, description: For people. The wording may change.}
    differs: {type: boolean}
    widens: {type: boolean, description: "`--fail-on widening` fails."}
    risky: &risky {type: boolean, description: "`--fail-on risk` fails."}
    risks:
      type: array
      description: The reasons why `--fail-on risk` fails.
      items:
        type: object
        required: [id, rule, message, detail, agents, environment, file, line]
        properties:
          id: {type: string, description: "A digest of what is newly allowed, and for whom. It stays the same if the line moves."}
          rule: {enum: [ability, egress, credential, workload, exposure, source, claim, hidden-text, unreviewed]}
          message: {type: string, description: For people. The wording may change.}
          agents: *strings
          environment: {type: string, description: Empty if the repository has only one.}
          file: {type: string}
          line: {type: integer}
    base: &side {type: object, required: [name, commit]}
    head: *side
    unchanged: {type: integer, description: The number of agents that are not listed.}
    diagnostics: *diagnostics
    unreviewed: *unreviewed
    relatedEdits: {type: array, description: "Edits that explain the rest, as of roles and deployers, in the form of `changes`. An agent may have them too. Their `effect` is not judged."}
    roots: {type: array, description: Changes to whole projects., items: {$ref: "#/$defs/subject"}}
    agents:
      type: array
      items:
        $ref: "#/$defs/subject"
        required: [kind, id, namespace, name]
        properties:
          kind: *kind
          id: *id
          namespace: {type: string}
          name: {type: string}
          harness: *optional
          environments: {<<: *strings, description: Those in which it changes. Empty if the repository has only one.}
  $defs:
    subject:
      type: object
      required: [root, change, effect, risky, doubts, changes]
      properties:
        root: {type: string}
        change: &change {enum: [added, removed, changed, null]}
        effect: &effect {enum: [widens, narrows, neutral]}
        risky: *risky
        doubts: {type: array, description: "Problems that may hide a change, such as a stale lock."}
        changes:
          type: array
          items:
            type: object
            required: [topic, place, name, change, effect, risky, before, after, ability]
            properties:
              topic: {enum: [edit, rename, switch, ability, permission, sandbox, unexplained]}
              field: {<<: *strings, description: The keys of the edited value. Empty for a whole object.}
              place: {type: string, description: The sub-agent that the object defines.}
              name: {type: string, description: For people. The wording may change.}
              change: *change
              effect: *effect
              risky: *risky
              before: &value {description: "Any JSON value, without credentials."}
              after: *value
              ability:
                type: [object, "null"]
                description: The ability that is added or removed. The keys mean the same as in `show`.
                required: [ability, namespaces, approval, assumed, tools]
