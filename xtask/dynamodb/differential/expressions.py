"""Random expressions of one request, and their legacy counterparts."""

from values import ATTRIBUTES, TYPES, Json, Table, Values

COMPARATORS = ["=", "<>", "<", "<=", ">", ">="]
NESTED = ["m.x", "m.y", "m.x.y", "m.z[0]", "l[0]", "l[1]", "l[5]", "l[0].x"]
# How many values each legacy operator takes.
OPERATORS = dict.fromkeys(["EQ", "NE", "LT", "LE", "GT", "GE", "CONTAINS", "NOT_CONTAINS", "BEGINS_WITH"], 1) | {
    "NULL": 0,
    "NOT_NULL": 0,
    "BETWEEN": 2,
    "IN": 3,
}


class Expressions:
    def __init__(self, draw: Values, table: Table) -> None:
        self.draw = draw
        self.table = table
        self.names: dict[str, str] = {}
        self.values: Json = {}

    def placeholders(self) -> Json:
        both = {"ExpressionAttributeNames": self.names, "ExpressionAttributeValues": self.values}
        return {member: content for member, content in both.items() if content}

    def attribute(self) -> str:
        return self.draw.choice([*ATTRIBUTES, "absent"] if self.draw.chance(0.93) else list(self.table.types))

    def any_path(self) -> str:
        return self.draw.choice(NESTED) if self.draw.chance(0.2) else self.attribute()

    def mostly(self, *paths: str) -> str:
        return self.draw.choice(paths) if self.draw.chance(0.85) else self.any_path()

    def written(self, path: str) -> str:
        if path.isalnum() and self.draw.chance(0.25):
            self.names[f"#{path}"] = path
            return f"#{path}"
        return path

    def constant(self, value: Json) -> str:
        name = f":v{len(self.values)}"
        self.values[name] = value
        return name

    def like(self, path: str) -> str:
        return self.constant(self.draw.value_for(self.table, path))

    def condition(self, depth: int = 0) -> str:
        draw = self.draw
        if depth < 2 and draw.chance(0.3):
            joined = f"{self.condition(depth + 1)} {draw.choice(['AND', 'OR', 'or'])} {self.condition(depth + 1)}"
            return f"({joined})" if draw.chance(0.4) else joined
        return ("NOT " if draw.chance(0.15) else "") + self.test()

    def test(self) -> str:
        draw, path = self.draw, self.any_path()
        match draw.randrange(10):
            case 0 | 1:
                return f"{draw.choice(['attribute_exists', 'attribute_not_exists'])}({self.written(path)})"
            case 2:
                return f"attribute_type({self.written(path)}, {self.constant({'S': draw.choice([*TYPES, 'X'])})})"
            case 3:
                path = self.mostly("s", "b")
                return f"begins_with({self.written(path)}, {self.like(path)})"
            case 4:
                path = self.mostly("s", "ss", "ns", "l", "b")
                element = draw.value({"ns": "N", "b": "B", "l": None}.get(path, "S"))
                return f"contains({self.written(path)}, {self.constant(element)})"
            case 5:
                size = self.constant({"N": str(draw.randrange(4))})
                return f"size({self.written(path)}) {draw.choice(COMPARATORS)} {size}"
            case 6:
                path = self.mostly("s", "n", "b")
                return f"{self.written(path)} BETWEEN {self.like(path)} AND {self.like(path)}"
            case 7:
                return f"{self.written(path)} IN ({', '.join(self.like(path) for _ in range(draw.randint(1, 4)))})"
        comparator = draw.choice(COMPARATORS)
        if comparator not in ("=", "<>"):
            path = self.mostly("s", "n", "b")
        other = self.like(path) if draw.chance(0.85) else self.written(self.mostly("n2"))
        return f"{self.written(path)} {comparator} {other}"

    def update(self) -> str:
        clauses = []
        for verb in self.draw.some(["SET", "REMOVE", "ADD", "DELETE"], 2):
            actions = [self.action(verb) for _ in range(self.draw.choice([1, 1, 2]))]
            clauses.append(f"{verb if self.draw.chance(0.9) else verb.lower()} {', '.join(actions)}")
        return " ".join(clauses)

    def action(self, verb: str) -> str:
        draw, path = self.draw, self.any_path()
        if verb == "REMOVE":
            return self.written(path)
        if verb != "SET":
            path = self.mostly("ss", "ns", *(["n", "n2"] if verb == "ADD" else []))
            return f"{self.written(path)} {self.like(path)}"
        match draw.randrange(7):
            case 0:
                value = f"{self.written(self.mostly('n', 'n2'))} {draw.choice('+-')} {self.like('n')}"
            case 1:
                value = f"if_not_exists({self.written(self.any_path())}, {self.like(path)})"
            case 2:
                value = f"list_append({', '.join(draw.sample([self.written(self.mostly('l')), self.like('l')], 2))})"
            case 3:
                value = self.written(self.any_path())
            case _:
                value = self.like(path)
        return f"{self.written(path)} = {value}"

    def projection(self) -> str:
        return ", ".join(self.written(self.any_path()) for _ in range(self.draw.randint(1, 3)))

    def key_condition(self, keys: list[str]) -> str:
        def part(key: str) -> str:
            return self.constant(self.draw.key_part(self.table, key))

        tests = [f"{self.written(keys[0])} = {part(keys[0])}"]
        if len(keys) > 1 and self.draw.chance(0.6):
            name = self.written(keys[1])
            match self.draw.choice([*COMPARATORS, "BETWEEN", "begins_with"]):
                case "BETWEEN":
                    tests.append(f"{name} BETWEEN {part(keys[1])} AND {part(keys[1])}")
                case "begins_with":
                    tests.append(f"begins_with({name}, {part(keys[1])})")
                case comparator:
                    tests.append(f"{name} {comparator} {part(keys[1])}")
        return " AND ".join(self.draw.sample(tests, len(tests)))

    def legacy_conditions(self, member: str) -> Json:
        conditions = {}
        for attribute in self.draw.some(ATTRIBUTES, 2):
            operator = self.draw.choice(list(OPERATORS))
            values = [self.draw.value_for(self.table, attribute) for _ in range(OPERATORS[operator])]
            condition = {"ComparisonOperator": operator} | ({"AttributeValueList": values} if values else {})
            if member == "Expected" and self.draw.chance(0.4):
                condition = self.draw.choice([{"Exists": False}, {"Value": self.draw.value_for(self.table, attribute)}])
            conditions[attribute] = condition
        joined = {"ConditionalOperator": self.draw.choice(["AND", "OR"])} if self.draw.chance(0.7) else {}
        return {member: conditions} | (joined if len(conditions) > 1 or self.draw.chance(0.1) else {})

    def legacy_key_conditions(self, keys: list[str]) -> Json:
        operators = ["EQ", self.draw.choice(["EQ", "LT", "LE", "GT", "GE", "BETWEEN", "BEGINS_WITH", "NE"])]
        return {
            key: {
                "ComparisonOperator": operator,
                "AttributeValueList": [self.draw.key_part(self.table, key) for _ in range(OPERATORS[operator])],
            }
            for key, operator in zip(keys[: self.draw.randint(1, 2)], operators)
        }

    def legacy_updates(self) -> Json:
        updates = {}
        for attribute in (self.attribute() for _ in range(self.draw.randint(1, 2))):
            update = self.draw.choice([{}, {"Action": "PUT"}, {"Action": "ADD"}, {"Action": "DELETE"}])
            if update.get("Action") != "DELETE" or self.draw.chance(0.4):
                update["Value"] = self.draw.value_for(self.table, attribute)
            updates[attribute] = update
        return updates
