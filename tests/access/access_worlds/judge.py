"""Compares the answers about access with the results of all requests. It reads no condition."""

import json

from support.node import ACCOUNT

from . import examples
from .callers import all_callers
from .generator import ACTIONS, USERS, encryption_context
from .stage import account_of


def is_own(caller):
    return account_of(caller.arn) == ACCOUNT


def names_of(caller, naming):
    """Returns the names that may stand for a caller. `naming` has the statements and grants."""
    principals = [{k: v for k, v in one.items() if k.endswith("Principal")} for one in naming]
    root, text = f"arn:aws:iam::{account_of(caller.arn)}:root", json.dumps(principals)
    if is_own(caller):
        return {caller.arn if caller.arn in text else caller.entity}
    specific = [root] if caller.is_federated else [caller.arn, caller.entity, root]
    return next(({name} for name in specific if name in text), {root, "*"})


def rows_of(caller, rows, names, assumers="AssumedBy"):
    def is_for_its_federated_users(row):
        return row["Principal"].endswith("/*") and row[assumers] == [caller.entity]

    own = [row for row in rows if row["Principal"] in names]
    return own + [row for row in rows if caller.is_federated and is_for_its_federated_users(row)]


class Judge:
    """Each check yields the kind and the details of the wrong answers that it finds."""

    def __init__(self, stage, world, who_can, counts):
        self.stage, self.world, self.who_can, self.counts = stage, world, who_can, counts
        stage.set_up(world)
        self.callers, requests = all_callers(stage, world)
        counts["requests"] += requests
        counts["chained sessions"] += sum(any(p.parents for p in c.parents) for c in self.callers)

    def mistakes(self):
        stage, world, before = self.stage, self.world, self.results(has_alias=True)
        access = stage.on_key("keystead:ListKeyAccess")
        yield from self.check_list(access["Principals"], before)
        allowed = {
            caller for (caller, action), of in before.items() if action == ACTIONS[0] and any(of)
        }
        yield from self.check_who_can(allowed)
        yield from self.check_reachable_keys(allowed)
        preview, keeps_alias = stage.preview(world), world.change != "DeleteAlias"
        assert access["IsComplete"] and preview["IsComplete"], preview
        stage.change(world)
        yield from self.check_preview(preview, before, self.results(keeps_alias))
        gains, losses = (self.examples(preview["Changes"], kind) for kind in ("Gain", "Loss"))
        yield from self.check_examples(gains, losses, keeps_alias)
        stage.undo(world)
        listed = self.examples(access["Principals"], "Rights")
        yield from self.check_examples(listed + losses, gains, has_alias=True)

    def results(self, has_alias):
        """Returns whether each request succeeds, by caller and action. Once the alias is gone, its
        requests name the key by the ARN."""
        contexts = [encryption_context(*one) for one in self.world.values("tenant", "env")]
        asked = [
            (caller, action, has_alias and alias, context)
            for caller in self.callers
            for action in ACTIONS
            for (alias,) in self.world.values("alias")
            for context in (contexts if action == "kms:Encrypt" else [None])
        ]
        requests = [self.stage.request(caller.credentials, *rest) for caller, *rest in asked]
        results, replies = {}, self.stage.client.attempt(requests)
        for (caller, action, *_), reply in zip(asked, replies, strict=True):
            results.setdefault((caller, action), []).append(reply is not None)
        self.counts.update({"requests": len(asked), "uses": len(asked) - replies.count(None)})
        return results

    def check_list(self, all_rows, results):
        for (caller, action), outcomes in results.items():
            rows = rows_of(
                caller, all_rows, names_of(caller, self.world.statements + self.world.grants)
            )
            rights = [one for row in rows for one in row["Rights"] if action in one["Actions"]]
            if any(outcomes) and not rights:
                yield "not listed", (caller, action)
            if is_own(caller) and not caller.is_federated and rights:
                if not all(outcomes) and not rights[0]["Conditions"]:
                    yield "listed without its conditions", (caller, action)
                yield from self.check_paths(caller, rows[0]["AssumedBy"])

    def check_paths(self, caller, assumers):
        """An account sees each path back to the first principal of another account."""
        for other in caller.ancestors(is_own):
            names = {other.arn, other.entity}
            names |= set() if is_own(other) else names_of(other, [])
            if not names & {*assumers, caller.entity}:
                yield "not among those who assume the role", (other, caller)

    def check_who_can(self, allowed):
        listed = self.who_can(self.stage.key, ACTIONS[0])
        for caller in allowed:
            rows = rows_of(caller, listed, {caller.arn, caller.entity}, "TakenOnBy")
            known = {caller.entity, *(name for row in rows for name in row["TakenOnBy"])}
            if not rows or any(not {it.arn, it.entity} & known for it in caller.ancestors()):
                yield "not in who-can", caller

    def check_reachable_keys(self, allowed):
        keys = self.stage.as_root(ACCOUNT, "keystead:ListReachableKeys", Principal=USERS[0])["Keys"]
        reached = {other["Principal"] for key in keys for other in key.get("AsOthers", [])}
        for caller in filter(is_own, allowed):
            is_reached = any(other.arn == USERS[0] for other in caller.ancestors(is_own))
            if is_reached and not {caller.arn, caller.entity} & reached:
                yield "not on the user's page", caller

    def check_preview(self, preview, before, after):
        changes, hidden = preview["Changes"], set(preview.get("WithHiddenPolicies", []))
        assert not hidden or self.world.change in ("UntagResource", "DeleteAlias")
        self.counts["previews that doubt hidden policies"] += bool(hidden)
        naming = self.world.statements + self.world.new_statements + self.world.grants
        for (caller, action), outcomes in before.items():
            rows = rows_of(caller, changes, names_of(caller, naming))
            for index, (old, new) in enumerate(zip(outcomes, after[caller, action], strict=True)):
                # A request by the deleted alias gains nothing. Those come last.
                is_gone = self.world.change == "DeleteAlias" and index >= len(outcomes) / 2
                if old == new or (new and is_gone):
                    continue
                self.counts["changed decisions"] += 1
                if not is_own(caller) and hidden & names_of(caller, naming):
                    continue
                kind = "Gain" if new else "Loss"
                # Release 0.3.0 does not tell gains from losses.
                if not any(action in row["Actions"] and row.get(kind, True) for row in rows):
                    yield "not in the preview", (kind, caller, action)

    def examples(self, rows, member):
        """Counts the answers in a member of the rows, and returns their examples."""
        found = []
        for row in rows:
            for answer in row[member] if member == "Rights" else filter(None, [row.get(member)]):
                example = answer.get("Example")
                is_undecided = answer.get("IsUndecided") if member == "Rights" else not example
                self.counts.update(answers=1, undecided=bool(is_undecided), examples=bool(example))
                found += [(row, example)] if example else []
        return found

    def check_examples(self, allowed, denied, has_alias):
        for expected, cases in ((True, allowed), (False, denied)):
            for row, example in cases:
                if examples.succeeds(self.stage, row, example, has_alias) != expected:
                    yield "untrue example", (expected, example)
