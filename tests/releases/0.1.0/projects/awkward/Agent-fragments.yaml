apiVersion: api.kagent.dev/v1alpha3
kind: Agent
metadata:
  namespace: shop
  name: fragments
spec:
  template:
    inline:
      modelConfig:
        name: model
      systemPrompt: "awordb\na b\na  b\na\tb\na\nb\na\n\nb\na\r\nb\na\rb\na \nb\n\
        a---\nb\na...\nb\na# b\na: b\na- b\na|b\na>b\na'b\na\"b\na\\b\na${HOME}b\n\
        a$$b\na{{ x }}b\na<<b\na=b\na~b\nanullb\nayesb\na0x1fb\na1e3b\na2026-01-01b\n\
        a\0b\na\fb\na\eb\na\_b\na\xADb\na\Lb\na\Pb\na\u202Eb\na\u200Bb\na\uFEFFb\n\
        a\xE9b\nae\u0301b\na\U0001F600b\na\U000E0041b\na<a&b>b\na<<<<<<< a\nb\n"
  harnessRef:
    name: runtime
