site_name: kagent-gitops
site_dir: build/site
use_directory_urls: false
theme:
  name: material
  font: false
  features: [content.code.copy, navigation.sections, search.highlight]
markdown_extensions:
- pymdownx.superfences
- toc: {permalink: true}
hooks: [scripts/mkdocs_hooks.py]
plugins:
- search
- mkdocstrings:
    handlers:
      python:
        options: {show_root_heading: true, show_source: false, show_signature_annotations: true, separate_signature: true, filters: public}
validation:
  absolute_links: warn
  anchors: warn
  unrecognized_links: warn
