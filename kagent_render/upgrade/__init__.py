"""Update pinned images and skills to the versions that their tags and branches now point to."""
