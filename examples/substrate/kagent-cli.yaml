# Settings for `kagent install`. Run it in this directory.
install:
  substrate:
    valuesFiles: [substrate-values.yaml]
