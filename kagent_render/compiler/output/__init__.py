"""After the steps: lay out finished revisions as files, which the package `revision` reads back."""
