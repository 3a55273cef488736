"""Generates the Python SDK's methods and the types of their arguments from the OpenAPI document. `scripts/sdk` calls it.

Each tag becomes a resource, and each operation a method of its sync and its async class, so a new operation needs no code here.
"""

import json
import keyword
import re

#: The methods whose name doesn't follow from the operation's ID.
NAMES = {"cancel_proposal": "cancel", "cast_vote": "vote", "change_label": "set"}
#: The request bodies that are orders. Callers build and store those, and pass them whole.
ORDERS = ("RequestTransaction", "CreateBookTransfer")
#: The query parameters that also take a `date` or a `datetime`.
TIMES = ("since", "until", "from", "to")
SCALARS = {"string": "str", "integer": "int", "number": "float", "boolean": "bool"}
NOTICE = "`scripts/sdk generate` writes this file from docs/reference/openapi.json, so don't edit it."

PARAMS_HEADER = f'''"""The keyword arguments of the client's methods. {NOTICE}"""

from datetime import date
from typing import Any, Literal, Required, TypedDict
'''
RESOURCES_HEADER = f'''"""One method for each operation of the public API. {NOTICE}"""

from collections.abc import AsyncIterator, Iterator
from typing import Unpack

from . import models, params
from .events import Event
from .orders import Order
from .transport import AsyncTransport, Pager, SyncTransport, segment
'''


def camel(name):
    return name.title().replace("_", "").replace("-", "")


def identifier(name):
    return f"{name}_" if keyword.iskeyword(name) else name.replace("-", "_")


def docstring(text, indent):
    text = " ".join(text.split()).replace("\\", "\\\\").replace('"', '\\"')
    return [f'{indent}"""{text}"""'] if text else []


def referenced(schema):
    """Returns the name of the schema that this one refers to, if it is a reference."""
    return schema.get("allOf", [schema])[0].get("$ref", "").rpartition("/")[2]


def method_name(operation, is_list):
    """Removes the resource's own name from the operation's ID, so that `get_wallet_balances` is `wallets.balances`."""
    stems = {word.rstrip("es") for word in operation["tags"][0].split("-")}
    words = [word for word in operation["operationId"].split("_") if word.rstrip("es") not in stems]
    if words[0] == "get":
        words = words[1:] or ["list" if is_list else "get"]
    return NAMES.get(operation["operationId"], "_".join(words))


class Generator:
    """Collects the `TypedDict`s that the methods need, each after those that it refers to."""

    def __init__(self, document):
        self.document, self.schemas = document, document["components"]["schemas"]
        self.types, self.amounts = {}, {"amount"}

    def annotation(self, schema):
        if name := referenced(schema):
            return self.named(name)
        if "oneOf" in schema:
            return " | ".join(dict.fromkeys(map(self.annotation, schema["oneOf"])))
        if "enum" in schema:
            return f"Literal[{', '.join(json.dumps(value) for value in schema['enum'] if value)}]"
        if schema.get("type") == "array":
            return f"list[{self.annotation(schema['items'])}]"
        if schema.get("type") == "object":
            values = schema.get("additionalProperties")
            return f"dict[str, {self.annotation(values) if isinstance(values, dict) else 'Any'}]"
        return SCALARS.get(schema.get("type"), "Any")

    def named(self, name):
        """Returns the type of a nested value, which is sent unchanged."""
        schema = self.schemas[name]
        if "oneOf" in schema and all(len(variant.get("properties", {})) == 1 for variant in schema["oneOf"]):
            return " | ".join(self.nested(f"{name}With{camel(*variant['properties'])}", variant) for variant in schema["oneOf"])
        return self.nested(name, schema) if "properties" in schema else self.annotation(schema)

    def nested(self, name, schema):
        fields = {field: (self.annotation(value), value.get("description", "")) for field, value in schema["properties"].items()}
        if any(map(keyword.iskeyword, fields)):
            return "dict[str, Any]"
        return self.define(name, schema.get("description", ""), fields, schema.get("required", []))

    def define(self, name, description, fields, required):
        lines = [f"class {name}(TypedDict, total=False):", *docstring(description or name, "    "), ""]
        for field, (annotation, meaning) in fields.items():
            annotation = f"Required[{annotation}]" if field in required else f"{annotation} | None"
            lines += [f"    {identifier(field)}: {annotation}", *docstring(meaning, "    ")]
        self.types[name] = "\n".join(lines).rstrip()
        return name

    def arguments(self, operation, body):
        """Returns the type of an operation's keyword arguments, or `None` if it has none."""
        schema = self.schemas.get(referenced(body), body)
        properties, required, fields = schema.get("properties", {}), list(schema.get("required", [])), {}
        self.amounts |= {field for field in properties if f"{field}_decimal" in properties}
        if referenced(body) in ORDERS:
            return None
        for field, value in properties.items():
            is_amount = field == "amount" or f"{field}_decimal" in properties
            fields[field] = ("int" if is_amount else self.annotation(value), value.get("description", ""))
        for parameter in operation.get("parameters", []):
            name = parameter["name"]
            if parameter["in"] == "query":
                fields[name] = ("date | str" if name in TIMES else self.annotation(parameter["schema"]), parameter.get("description", ""))
                required += [name] if parameter.get("required") else []
            elif name == "Idempotency-Key":
                fields["idempotency_key"] = ("str", "Makes it safe to repeat the call after your own process restarts. Default: a random key.")
        name = operation["operationId"]
        return self.define(f"{camel(name)}Params", f"The arguments of the operation `{name}`.", fields, required) if fields else None

    def result(self, operation):
        """Returns the model of an operation's response or of its items, and whether it is a list. Plain text has no model."""
        content = next(response for status, response in operation["responses"].items() if status[0] == "2")["content"]
        if "application/json" not in content:
            return None, False
        name = referenced(content["application/json"]["schema"])
        if is_list := name.endswith(("Page", "List")):
            name = referenced(self.schemas[name]["properties"]["data"]["items"])
        return "Event" if name == "Event" else f"models.{name}", is_list

    def method(self, path, verb, operation, is_async):
        body = operation.get("requestBody", {}).get("content", {}).get("application/json", {}).get("schema", {})
        (model, is_list), arguments = self.result(operation), self.arguments(operation, body)
        parameters = ["self", *(f"{name}: str" for name in re.findall("{(.+?)}", path))]
        route = re.sub("{(.+?)}", r"{segment(\1)}", path.removeprefix("/api/v1"))
        route = f'f"{route}"' if "{" in route else f'"{route}"'
        if referenced(body) in ORDERS:
            parameters, values = [*parameters, "order: Order"], f"{route}, order"
        elif arguments:
            parameters, values = [*parameters, f"**fields: Unpack[params.{arguments}]"], f"{route}, fields"
        else:
            values = route
        if is_list:
            prefix, result = "", f"{'AsyncIterator' if is_async else 'Iterator'}[{model}]"
            call = f"self._transport.iterate(Pager({model}, {values}))"
        else:
            if verb == "get":
                steps = f"get({model}, {values})" if model else f"text({values})"
            elif referenced(body) in ORDERS and operation["operationId"].startswith("create_"):
                steps = f"order({model}, {values})"
            else:
                steps = f'write({model}, "{verb.upper()}", {values})'
            prefix, result = "async " * is_async, model or "str"
            call = f"{'await ' * is_async}self._transport.run(self._transport.{steps})"
        signature = f"    {prefix}def {method_name(operation, is_list)}({', '.join(parameters)}) -> {result}:"
        return "\n".join([signature, *docstring(operation["summary"], " " * 8), f"        return {call}"])

    def classes(self, is_async):
        """Returns the source of each resource's class, and of the client's base class, which has one of each."""
        prefix, transport = ("Async", "AsyncTransport") if is_async else ("", "SyncTransport")
        constructor = f"    def __init__(self, transport: {transport}) -> None:\n        self._transport = transport"
        tags = {}
        for path, operations in self.document["paths"].items():
            for verb, operation in operations.items():
                tags.setdefault(operation["tags"][0], []).append(self.method(path, verb, operation, is_async))
        members = "".join(f"\n        self.{identifier(tag)} = {prefix}{camel(tag)}(transport)" for tag in tags)
        return [
            *("\n\n".join([f'class {prefix}{camel(tag)}:\n    """The operations under `/{tag}`."""', constructor, *tags[tag]]) for tag in tags),
            f'class {prefix}Resources:\n    """All operations, by resource."""\n\n{constructor}{members}',
        ]


def modules(document):
    """Returns the source of each generated module, by its file name."""
    generator = Generator(document)
    resources = [RESOURCES_HEADER.rstrip(), *generator.classes(is_async=False), *generator.classes(is_async=True)]
    amounts = f"#: The fields that take an `int` of base units, which is sent as a string.\nAMOUNT_FIELDS = {json.dumps(sorted(generator.amounts))}"
    params = [f"{PARAMS_HEADER}\n{amounts}", *generator.types.values()]
    return {"params.py": "\n\n\n".join(params) + "\n", "resources.py": "\n\n\n".join(resources) + "\n"}
