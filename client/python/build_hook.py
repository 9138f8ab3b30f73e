# SPDX-License-Identifier: Apache-2.0
"""What a build makes from the checkout."""
import pathlib
import re
import runpy
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface
from hatchling.metadata.plugin.interface import MetadataHookInterface


class Describe(MetadataHookInterface):  # type: ignore[misc, unused-ignore]
    """The description is the README without its links into the repository, which an index cannot follow."""

    def update(self, metadata: dict[str, Any]) -> None:
        text = pathlib.Path(self.root, "README.md").read_text(encoding="utf-8")
        text = re.sub(r"\[([^][]+)\]\(\.\./[^)]*\)", r"\1", text)
        metadata["readme"] = {"content-type": "text/markdown", "text": text}


class GenerateErrors(BuildHookInterface):  # type: ignore[misc, type-arg, unused-ignore]
    """Brings chxa/errors.py up to date, so that no wheel lacks an error of its checkout."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        generator = runpy.run_path(f"{self.root}/generate_errors.py")
        if generator["PROTO"].joinpath("errors.def").exists():  # a source archive has no proto/
            generator["write"]()
