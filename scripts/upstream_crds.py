"""Download the upstream CRDs that the integration tests compare with.

The files go to the directory named by `KAGENT_UPSTREAM_CRDS`, by default `build/upstream-crds`. They are
fetched by commit, and their checksums are verified. Do not commit them.
"""

import hashlib
import os
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple
from urllib.request import urlopen

DIRECTORY = Path(
    os.environ.get("KAGENT_UPSTREAM_CRDS") or Path(__file__).parents[1] / "build/upstream-crds"
).resolve()


class _Release(NamedTuple):
    """The CRDs of one upstream commit.

    Attributes:
        directory: Where its files go, below `DIRECTORY`.
        origin: `OWNER/REPOSITORY/COMMIT/DIRECTORY` on GitHub.
        checksums: The SHA-256 of each file, in hex.
    """

    directory: str
    origin: str
    checksums: Mapping[str, str]


_RELEASES = (
    _Release(
        "",
        "kagent-dev/kagent/7c52fffed767b81e0f2a071de92139afc2c6a7f6/go/api/config/crd/bases",
        {
            "kagent.dev_agents.yaml": "5cd226e442d2440ecc7fc57a010130a97d910fb66d9f776181a28168f8b0ad5c",
        },
    ),
    _Release(
        "",
        "kagent-dev/kagent/5229184e280a6f3bf205b4e64405a92d1fbc259f/go/api/config/crd/bases",
        {
            "kagent.dev_agenttemplates.yaml": (
                "10dec7723b92ce4399c5e708cdf589e20080bf3703caaf7bd45a3bdb24d7a8db"
            ),
            "kagent.dev_harnesses.yaml": "c6ecc0fb02aaac757a3f825d152960007398fcbfc1af53e8f96307a9ac557024",
            "kagent.dev_modelconfigs.yaml": (
                "c91f63226f3ffc8e1609dec13ab80060b2976cb1371ca7e43f5e40636eb3035c"
            ),
            "kagent.dev_remotemcpservers.yaml": (
                "d0028789cfef8c1898450f49bb2cb49d8d1a01085d1c319e2cf272b6ed6a2e13"
            ),
        },
    ),
    _Release(
        "kagent-1.1.1",
        "kagent-dev/kagent/1728858c3b60e94f5c637b3cd3227310f859ba94/helm/kagent-crds/templates",
        {
            "api.kagent.dev_agents.yaml": "7c9b5fb9df76588d8f27b3c2a95fd89416779355808e686bcaa8cb3258567bbc",
            "api.kagent.dev_agenttemplates.yaml": (
                "09d36de1eb9ffae6f34f945a57fc780e1448bf26fc0233c5b136ca1fcdf29b58"
            ),
            "api.kagent.dev_egresspolicies.yaml": (
                "15fbc61524a469f343eecb9ec923a69d7621d35ad4e9a0db681f2444d6f1ae74"
            ),
            "api.kagent.dev_harnesses.yaml": (
                "c4933e77494fc3bf071d1faf390d4126d59671c35174839d21f13b3937f49c6a"
            ),
            "api.kagent.dev_modelconfigs.yaml": (
                "9d32e273cca60efd685353f3b317f9130b9a9d569b00894a1e7e4b6814a47da4"
            ),
            "api.kagent.dev_modelproviderconfigs.yaml": (
                "f32f053f790dcf271772583f933462131b5f01f2683a5da2c092b0cc11ef60f6"
            ),
            "api.kagent.dev_remotemcpservers.yaml": (
                "681292e9977d0bd6250f54e85e279c97e09d98ac6d791d6af0c7a656b9452d61"
            ),
            "api.kagent.dev_sandboxtemplates.yaml": (
                "231516d135d2ae9c355a8f07331dc7520f5ca8445332ea0b469f32fee6784c42"
            ),
        },
    ),
    _Release(
        "kagent-1.0.3",
        "kagent-dev/kagent/7ce7715d6537eaca1c7248cabbea9e27b536a4ed/helm/kagent-crds/templates",
        {
            "api.kagent.dev_agents.yaml": "d2c0c61497ca84f5421e77dc066140b642c2b756027802efc690c39294e97475",
            "api.kagent.dev_agenttemplates.yaml": (
                "a1d64cf0347823a7d11d9a17ba7ae4c907f0af1d7810bdb3fca1b9910670c949"
            ),
            "api.kagent.dev_egresspolicies.yaml": (
                "8582c5b816cd4973be93ea39f775d2a57fd0f07d2558bf5445e03ec7524075aa"
            ),
            "api.kagent.dev_harnesses.yaml": (
                "2cedb6153271f291d25f493403cb5bb706baf9562b478fd3800fbbad68b10bc7"
            ),
            "api.kagent.dev_modelconfigs.yaml": (
                "864d0b418b1d93a191bead79e2041fbdd1ca54a0ea28af0df3b6a134ffdeff13"
            ),
            "api.kagent.dev_modelproviderconfigs.yaml": (
                "0584d067bf015c17c5a7cddf9335737bdf45f622ff07daf848502e92a6ce3e3c"
            ),
            "api.kagent.dev_remotemcpservers.yaml": (
                "6a98a56de3031d8f383a982fa0ff2ed7dbc882b044f9bfb504f3f36388ea143f"
            ),
            "api.kagent.dev_sandboxtemplates.yaml": (
                "83bb6d451d64201a6647aaae2762ddef365ee9ccc45c9e4dabcd769e2248de5c"
            ),
        },
    ),
    _Release(
        "kagent-0.10.8",
        "kagent-dev/kagent/357a96552c1fa91f46b16b026fbe8d3bff26c202/helm/kagent-crds/templates",
        {
            "kagent.dev_agentharnesses.yaml": (
                "62189547ba13a431d09339a8f075f6cb7e891098887daaf66ed57e77b5cfdcea"
            ),
            "kagent.dev_agents.yaml": "5cd226e442d2440ecc7fc57a010130a97d910fb66d9f776181a28168f8b0ad5c",
            "kagent.dev_memories.yaml": "5082a1eb58ce481aa397c4fce8016309f538e60263b4395907c9f0566aa8ad62",
            "kagent.dev_modelconfigs.yaml": (
                "6c61f67955259b917af8f362fc965ab38876d7baadf8db531bcdc9e3ad9652f7"
            ),
            "kagent.dev_modelproviderconfigs.yaml": (
                "c5c697e6b5aacce8e963a9bf1515579433db913d9897d5d9e2a10f2726efd9f6"
            ),
            "kagent.dev_remotemcpservers.yaml": (
                "0101c9b7481fe286b1f0193321113800988dc7c1f105599fff2486750a9d9926"
            ),
            "kagent.dev_sandboxagents.yaml": (
                "9bccd4c427b0afc6c8c4aadcc311e54a11cd0a993b9569353291d789a59d3ad1"
            ),
            "kagent.dev_toolservers.yaml": "ba322903030a019e0e8b2be4e6d9bb4af971df7e174e08134c64fd210a9f1241",
        },
    ),
    _Release(
        "kube-agents-0.71",
        "gke-labs/kube-agents/5d49e6e2ed4ad8fde435b4e7d06d6eeb457564b4/charts/kube-agents/crds",
        {
            "kubeagents.x-k8s.io_agentplugins.yaml": (
                "63998980f996c9d2b56b2b2d2c05ca6d761854e94a83f03a6c28a2741536cd07"
            ),
            "kubeagents.x-k8s.io_platformagents.yaml": (
                "912ce3f95fddaa4c820b968abde523943a865c85296f41d253cab0e98b7482ca"
            ),
        },
    ),
    _Release(
        "substrate-1.0.1",
        "agent-substrate/substrate/20778a6dbb01f13024642851bb592bf67c9fec05/manifests/ate-install/generated",
        {
            "ate.dev_workerpools.yaml": "4aac8b6f98023308acc969f07f0e3cb7c213a78501fdd7dded3d0c52cb43381c",
        },
    ),
    _Release(
        "substrate-1.1.0",
        "agent-substrate/substrate/16a64bfcacc70d0c151d3a4be810fe87632f34a5/manifests/ate-install/generated",
        {
            "ate.dev_workerpools.yaml": "eb6e5a52b194d1b9a0eaa103bf24c3c3a00ec114ccb942abb4c4a09d0fed417b",
        },
    ),
)


def download(base_url: str, checksums: Mapping[str, str], directory: Path) -> None:
    """Download each file that is missing from `directory` or has the wrong checksum.

    `checksums` maps a path below `base_url` to its SHA-256 in hex.

    Raises:
        SystemExit: A download failed or did not match its checksum.
    """
    directory.mkdir(parents=True, exist_ok=True)
    for path, checksum in checksums.items():
        target = directory / Path(path).name
        if target.exists() and hashlib.sha256(target.read_bytes()).hexdigest() == checksum:
            continue
        url = f"{base_url}/{path}"
        try:
            with urlopen(url, timeout=60) as response:
                content = response.read()
        except OSError as error:
            sys.exit(f"error: cannot download {url}: {error}")
        if hashlib.sha256(content).hexdigest() != checksum:
            sys.exit(f"error: {url} does not match its checksum {checksum}")
        target.write_bytes(content)
        print(f"downloaded {target}")


if __name__ == "__main__":
    for release in _RELEASES:
        url = f"https://raw.githubusercontent.com/{release.origin}"
        download(url, release.checksums, DIRECTORY / release.directory)
