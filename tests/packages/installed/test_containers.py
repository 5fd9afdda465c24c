"""The image under Podman: with the compose file, and as the pods of the StatefulSet."""

from __future__ import annotations

import json
import shlex

import yaml

from tests.packages.installed.guide import active_agents, blocks, has_alert
from tests.packages.installed.machines import ROOT, SCRIPTS, booted, run

PREPARE = """
cp -r /mnt/deploy .
ln -s /mnt/dist
# A nested container cannot raise its limits, and may have no controllers for resources.
cat >/etc/containers/containers.conf <<END
[containers]
pids_limit = 0
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
END
"""


def test_compose_file_runs_a_non_root_read_only_node_whose_agent_keys_persist() -> None:
    (ROOT / "build").mkdir(exist_ok=True)
    run(
        SCRIPTS / "image",
        "deploy/container/Containerfile.balancer",
        "localhost/garrison-balancer",
        ROOT / "build/balancer.tar",
    )
    start, status = blocks("Containers")
    with booted("tools13") as (machine,):
        machine.sh(
            PREPARE + "podman load -i /mnt/build/balancer.tar"
        )  # the machine has no registry to build it
        print(machine.sh(start))
        node, agent = "podman exec garrison_manager-1_1 ", "podman exec garrison_agent-1_1 "
        machine.wait(active_agents(2, node))
        machine.wait("cd deploy/container; " + status)
        machine.wait("podman healthcheck run garrison_manager-2_1; podman healthcheck run garrison_agent-2_1")
        assert machine.sh(node + "id -u") == "1514"
        assert "Read-only" in machine.sh(f"! {node} touch /new")
        assert "Garrison" in machine.sh("curl -fsSkL https://127.0.0.1:8443")
        line = "Dec 25 10:00:00 web sshd[9]: Invalid user eve from 192.0.2.7 port 1"
        machine.wait(f"{agent} sh -c 'echo \"{line}\" >>/tmp/example.log'; {node}{has_alert('192.0.2.7')}")

        keys = machine.sh(node + "cat /etc/garrison/client.keys")
        machine.sh("cd deploy/container; podman compose down; podman compose up -d")
        machine.wait(
            f"{node}garrison cluster status; {node}{has_alert('192.0.2.7')}; {active_agents(2, node)}"
        )
        assert machine.sh(node + "cat /etc/garrison/client.keys") == keys
        machine.sh("podman stop garrison_nginx_1")
        assert "no manager" in machine.wait(f"! {agent} garrison-health")


def pod(name: str) -> str:
    """Return a pod as the controller of the StatefulSet makes it. Folders stand for the ConfigMap and the Secret."""
    stateful_set = next(yaml.safe_load_all((ROOT / "deploy/kubernetes/statefulset.yaml").read_text()))["spec"]
    spec = stateful_set["template"]["spec"]
    (container,) = spec["containers"]
    del container["resources"]
    container["image"] = "localhost/garrison"
    container["args"] = [each.replace("$(POD_NAME)", name) for each in container["args"]]
    spec["volumes"] = [
        each
        if "emptyDir" in each
        else {"name": each["name"], "hostPath": {"path": f"/run/pods/{each['name']}"}}
        for each in spec["volumes"]
    ]
    for claim in stateful_set["volumeClaimTemplates"]:
        volume = claim["metadata"]["name"]
        spec["volumes"].append({"name": volume, "persistentVolumeClaim": {"claimName": f"{volume}-{name}"}})
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


def publish_rules(rule_id: int) -> str:
    """Return commands that replace the ConfigMap's content with links, as the kubelet does."""
    return f"""mkdir -p /run/pods/rules/..{rule_id}; cd /run/pods/rules
    sed s/119000/{rule_id}/ /mnt/deploy/kubernetes/site_rules.xml >..{rule_id}/site_rules.xml
    ln -sfn ..{rule_id} ..data; ln -sf ..data/site_rules.xml"""


def test_statefulset_pods_form_a_cluster_even_if_their_dns_names_resolve_only_after_startup() -> None:
    names = [f"garrison-{number}" for number in range(3)]
    with booted("tools13") as (machine,):
        machine.sh(PREPARE + "podman load -i dist/garrison-image.tar; podman network create pods")
        machine.sh(
            "mkdir -p /run/pods/secrets; for each in key password; do openssl rand -hex 16 >/run/pods/secrets/$each; done"
        )
        machine.sh(publish_rules(119000))

        def start(name: str) -> None:
            """The pod gets its name in the DNS, and a new address, only after its node has started."""
            machine.sh(
                f"echo {shlex.quote(pod(name))} >pod.json; podman kube play --replace --network pods pod.json"
            )
            machine.wait(f"podman logs {name}-manager 2>&1 | grep 'Started (pid'")
            machine.sh(f"""infra=$(podman pod inspect {name} --format '{{{{.InfraContainerID}}}}')
            podman network disconnect pods $infra; podman network connect --alias {name}.garrison-nodes pods $infra""")

        def check(rule_id: int) -> None:
            for name in names:
                node = f"podman exec -i {name}-manager"
                machine.wait(
                    f"{node} garrison cluster status; {node} garrison-health; {node} garrison-health alive"
                )
                machine.wait(
                    f"echo garrison installation test | {node} garrison logtest 2>&1 | grep {rule_id}"
                )

        for name in names:
            start(name)
        check(119000)
        machine.sh(publish_rules(119001))
        check(119001)
        start(names[0])
        check(119001)
