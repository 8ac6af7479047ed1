apiVersion: render.kagent.dev/v1alpha1
kind: PreparedSkill
metadata:
  namespace: agent-team
  name: code-review-6d077a319044
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
spec:
  name: code-review
  plugin:
    - path: plugin.json
      content:
        - |
          {
            "$schema": "https://agent-plugins.org/schemas/1.0.0/plugin.schema.json",
            "name": "repository-practices",
            "version": "1.2.0",
            "description": "How the platform team reviews and describes changes to its repositories.",
            "author": {
              "name": "Platform team"
            },
            "license": "Apache-2.0",
            "keywords": [
              "review",
              "git"
            ]
          }
  files:
    - path: SKILL.md
      content:
        - |
          ---
          name: code-review
          description: Review a proposed change to a repository. Use when a pull request, a diff or a patch is to be judged before it is merged.
          license: Apache-2.0
          metadata:
            owner: platform-team
          ---

          # Code review

          1. Read the description first. If it does not say why the change is made, ask before reading the code.
          2. Read the tests before the code: they say what the author believes the change does.
          3. Follow every changed line to one caller and one callee. Note what breaks when an input is empty, very
             large, repeated or late.
          4. Sort what you found with `references/severity.md`. Report blocking findings first, each with the file, the
             line, what goes wrong and the smallest change that mends it.
          5. Say plainly when nothing blocks the change. Do not invent findings.

          Never approve a change that you could not follow to the end: name the part that you did not understand.
    - path: references/severity.md
      content:
        - |
          # Severity of a finding

          | severity | meaning | examples |
          |---|---|---|
          | blocking | must not be merged | data is lost, a secret is exposed, a test that cannot fail |
          | should fix | merge only with a follow-up that is filed | an error without context, a missing time-out |
          | note | the author decides | a clearer name, a shorter way to write it |

          A finding without a way to reproduce it is a note.
  digest: sha256:5c26c8d3cd1c87145e30c74f3159ea38cf18e051a2e31e01f6b55ac7fcd92c6c
