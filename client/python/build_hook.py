# SPDX-License-Identifier: Apache-2.0
"""Brings chxa/errors.py up to date before each build, so that no wheel lacks an error of its checkout."""
import runpy
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class GenerateErrors(BuildHookInterface):  # type: ignore[misc, type-arg, unused-ignore]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        generator = runpy.run_path(f"{self.root}/generate_errors.py")
        if generator["PROTO"].joinpath("errors.def").exists():  # a source archive has no proto/
            generator["write"]()
