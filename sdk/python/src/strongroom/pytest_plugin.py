"""The `sandbox` fixture. pytest loads this plugin when the SDK is installed."""

from collections.abc import Iterator

import pytest

from .testing import Sandbox


@pytest.fixture(scope="session")
def sandbox_session(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sandbox]:
    """The one sandbox that all tests share, for fixtures of a wider scope than a test."""
    with Sandbox(tmp_path_factory.mktemp("sandbox")) as sandbox:
        yield sandbox


@pytest.fixture
def sandbox(sandbox_session: Sandbox) -> Iterator[Sandbox]:
    """A running Strongroom. Its settings and order callback are reset after each test, but its data isn't."""
    yield sandbox_session
    sandbox_session.reset()
