"""Single sign-on with `godwit login`."""

import json
import subprocess
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect
from login.people import Person, provider_of
from login.provider import CLIENT_SECRET


def job(cluster: Cluster, name: str, **keys: Any) -> str:
    return json.dumps({"name": name, "image": cluster.image(), "command": ["/web", "serve"]} | keys)


def configure(cluster: Cluster, *words: object, status: int = 0) -> str:
    provider_of(cluster)
    return cluster.admin("access", "login", "set", "lab", *words, status=status)


def is_held(cluster: Cluster, name: str) -> bool:
    return " held" in cluster.admin("job", "list").split(name, 1)[1].splitlines()[0]


def first_login(cluster: Cluster) -> None:
    """The first login creates the user with account, quota, Unix user and set-up job, apart from a local ada."""
    setup = cluster.folder / "setup.yaml"
    setup.write_text(job(cluster, "setup", comand=1))
    expect("comand" in configure(cluster, "--setup-job", setup, status=1), "a wrong set-up job is accepted")
    setup.write_text(job(cluster, "setup"))
    configure(cluster, "--unix-users", "20000-29999", "--setup-job", setup)
    cluster.admin("access", "login", "map", "lab", "students", "--jobs", 2)
    cluster.godwit("secret", "set", "local", text="x", user="ada")

    ada = Person(cluster, "ada", "physics", "students", "admin")
    expect("you are user ada-lab" in ada.log_in("--browser"), "the login does not name the user")
    user = ada.ask("user", "show")["user"]
    found = user["role"], user["accounts"], user["unixUser"]
    expect(found == ("submit", ["ada-lab", "physics"], "20000:20000"), str(user))
    expect(not ada.ask("secret", "list").get("secrets"), "she has the local ada's secrets")
    ada.godwit("user", "list", status=6)
    ada.godwit("token", "create", "--role", "admin", status=6)

    cluster.jobs.append("setup-ada-lab")
    eventually("the set-up job", lambda: ada.ask("user", "show")["user"]["setup"] != "pending")
    shown = cluster.ask("job", "show", "setup-ada-lab", user=ADMINISTRATOR)
    expect("LOGIN_UID" in json.dumps(shown), "the set-up job lacks its variables")
    configure(cluster, "--setup-job", "none", "--unix-users", "none")

    ada.godwit("logout")
    eventually("the end of the login", ada.expect_refused_everywhere)
    expect("godwit login" in ada.godwit("status", status=6), "an ended login names no remedy")


def refusals(cluster: Cluster) -> None:
    """Nobody gets in without a mapped group, and nobody logs in at a cluster with another CA."""
    eve = Person(cluster, "eve", "chemistry")
    expect("none of your groups" in eve.log_in("--browser", status=6), "the refusal does not say why")
    cluster.admin("user", "show", eve.user, status=3)
    expect("fingerprint" in eve.log_in("--ca-fingerprint", "0" * 64, status=6), "the CA is not checked")
    expect("calls itself" in configure(cluster, "--issuer", eve.provider.issuer + "/", status=1), "a wrong issuer")


def device_flow(cluster: Cluster) -> None:
    """The device flow works with groups from userinfo, and can be turned off."""
    configure(cluster, "--userinfo")
    bob = Person(cluster, "bob", "operators")
    expect("confirm the code" in bob.log_in(), "without a display the device flow is not chosen")
    bob.godwit("user", "list")
    configure(cluster, "--no-userinfo", "--no-device-flow")
    expect("no device flow" in bob.log_in("--device", status=1), "the device flow is still on")
    configure(cluster, "--device-flow")


def single_people(cluster: Cluster) -> None:
    """A person without groups gets in by subject, or by a verified address or its domain."""
    fay = Person(cluster, "fay")
    for words in [("--domain", "*.org"), ("--email", "example.org")]:
        cluster.admin("access", "login", "map", "lab", *words, status=1)
    cluster.admin("access", "login", "map", "lab", "--domain", "Example.org", "--role", "read")
    cluster.admin("access", "login", "map", "lab", "--email", "fay@example.org")
    said = fay.log_in("--browser", status=6)
    expect("no claim 'groups' and no verified email address" in said, said)
    fay.provider.set_user("fay", verified=True)
    fay.log_in("--browser")
    expect(fay.ask("user", "show")["user"]["role"] == "submit", "her address gives no role")
    cluster.admin("access", "login", "unmap", "lab", "email:fay@example.org")
    eventually("the role of her domain", lambda: fay.ask("user", "show")["user"]["role"] == "read")
    cluster.admin("access", "login", "unmap", "lab", "domain:example.org")
    eventually("the end of the login", fay.expect_refused_everywhere)
    cluster.admin("access", "login", "map", "lab", "--subject", said.split("subject is '")[1].split("'")[0])
    fay.log_in("--browser")


def client_secret(cluster: Cluster) -> None:
    """Both flows work with a client secret, which is in no output and in no file of a user or an agent."""
    gus = Person(cluster, "gus", "physics")
    said = configure(cluster, "--client-secret", CLIENT_SECRET, status=3)
    cluster.admin("secret", "set", "sso", text="wrong")
    said += configure(cluster, "--client-id", "private", "--client-secret", "sso", "--redirect-localhost")
    expect("--client-secret" in gus.log_in("--device", status=6), "a wrong secret gets no remedy")
    cluster.admin("secret", "set", "sso", text=CLIENT_SECRET)
    follower = next(node for node in cluster.nodes.values() if node is not cluster.leader())
    said += gus.log_in("--browser") + gus.log_in("--device", "--agent", follower.address)
    expect("redirect_uri=http%3A%2F%2Flocalhost" in said, said)
    expect(CLIENT_SECRET not in said, "the secret was printed")
    for folder in [cluster.folder / "home", *(node.folder for node in cluster.nodes.values())]:
        search = ["grep", "-rlF", "--devices=skip", CLIENT_SECRET, folder]
        found = subprocess.run(search, capture_output=True, text=True, check=False).stdout
        expect(not found, f"the secret is in {found}")
    expect("logins at 'lab'" in cluster.admin("secret", "remove", "sso", status=1), "a needed secret is removed")
    expect("belongs to" in configure(cluster, "--client-id", "godwit", status=1), "another client gets the secret")
    configure(cluster, "--client-id", "godwit", "--client-secret", "none", "--no-redirect-localhost")


def leaving(cluster: Cluster) -> None:
    """Disabling, the loss of a group and a lapse end tokens and hold schedules."""
    cy = Person(cluster, "cy", "physics")
    cy.log_in("--browser")
    cluster.jobs.append("yearly")
    cy.godwit("job", "submit", "-", text=job(cluster, "yearly", schedule="0 0 1 1 *"))

    def expect_out() -> None:
        eventually("the hold", lambda: is_held(cluster, "yearly"))
        eventually("the end of the login", cy.expect_refused_everywhere)
        expect(not cluster.ask("token", "list", "--user", cy.user, user=ADMINISTRATOR)["tokens"], "a token is left")

    def come_back() -> None:
        cy.log_in("--browser")
        expect(not is_held(cluster, "yearly"), "the schedule stays held")
        cy.godwit("token", "create", "--for", "20d")

    come_back()
    cluster.admin("user", "disable", cy.user)
    expect_out()
    expect("disabled" in cy.log_in("--browser", status=6), "a disabled user is not told")
    cluster.admin("user", "enable", cy.user)
    come_back()
    cy.provider.set_user("cy")
    cy.log_in("--browser", status=6)
    expect_out()
    cy.provider.set_user("cy", "physics")
    come_back()
    configure(cluster, "--membership-for", "1s")
    expect_out()
    configure(cluster, "--membership-for", "30d")
    come_back()

    cluster.admin("user", "disable", "ada", "--force")
    eventually("the refusal of a certificate", lambda: cluster.godwit("status", user="ada", status=6))
    cluster.admin("user", "enable", "ada")
    eventually("its return", lambda: cluster.godwit("job", "list", user="ada"))


def outages(cluster: Cluster) -> None:
    """Logins outlast a new signing key, the leader and the provider; certificates never need the provider."""
    di = Person(cluster, "di", "physics")
    di.log_in("--browser")
    di.provider.rotate_key()
    di.log_in("--browser")
    eventually("three voters", lambda: "3 of 3" in cluster.godwit("status"))
    leader = cluster.leader()
    leader.kill()
    eventually("a token from the next leader", lambda: di.godwit("token", "create"))
    di.log_in("--browser")
    leader.start()
    eventually("the login at the restarted agent", lambda: di.godwit("job", "list", "--agent", leader.address))
    di.provider.stop()
    expect("cannot be reached" in di.log_in("--browser", status=5), "the outage is not named")
    eventually("a token without the provider", lambda: di.godwit("token", "create"))
    cluster.admin("access", "login", "unmap", "lab", "physics")
    eventually("the end of the login", di.expect_refused_everywhere)


CHECKS = [first_login, refusals, device_flow, single_people, client_secret, leaving, outages]
