# SPDX-License-Identifier: Apache-2.0
"""A column that tells whether its row came in a block of Native: only such an INSERT turns the setting off."""

CONVERTS = "input_format_native_allow_types_conversion"
IN_BLOCK = f"in_block Bool MATERIALIZED NOT getSetting('{CONVERTS}')"
