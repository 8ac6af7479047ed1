"""Move the pins of images and skills to the versions that their tags and branches point to."""
