"""Test that `value_class` compares, hashes and prints like a frozen dataclass."""

from dataclasses import field, replace

from kagent_render.common.values import value_class


@value_class
class Login:
    user: str
    password: str = field(default="", repr=False)
    scopes: list[str] = field(default_factory=list, hash=False)
    line: int = field(default=1, compare=False)


@value_class
class NumberedLogin(Login):
    number: int = 0


@value_class
class Marker:
    def __repr__(self) -> str:
        return "marker"


def test_equality_and_hash_follow_field_options() -> None:
    login = Login("ada", "secret", ["read"])
    assert {login} == {replace(login, line=2)}
    assert login != replace(login, password="other")
    assert login != replace(login, scopes=[])


def test_subclass_compares_its_type_and_all_fields() -> None:
    assert Login("ada") != NumberedLogin("ada")
    assert NumberedLogin("ada") != NumberedLogin("bob")
    assert NumberedLogin("ada") != NumberedLogin("ada", number=1)


def test_repr_omits_hidden_fields() -> None:
    assert repr(Login("ada", "secret")) == "Login(user='ada', scopes=[], line=1)"


def test_class_without_fields_keeps_its_own_methods() -> None:
    assert repr({Marker(), Marker()}) == "{marker}"
