# SPDX-License-Identifier: Apache-2.0
"""Records for Kafka's JsonConverter with schemas. A value is a pair: its schema, and its payload."""


def typed(kind, name, value, **more):
    return {"type": kind, **({"name": name} if name else {}), **more}, value


def struct(name=None, **fields):
    return typed(
        "struct",
        name,
        {key: value for key, (_, value) in fields.items()},
        fields=[{"field": key, **schema} for key, (schema, _) in fields.items()],
    )


def with_schema(schema_and_value):
    return dict(zip(("schema", "payload"), schema_and_value, strict=True))
