"""A fake CSI provisioner that takes its time."""

from tools.verification.api import Object, name_of, new_object, uid_of
from tools.verification.lives import manifests
from tools.verification.lives.agents import Agent, Steps, Task
from tools.verification.lives.progress import PROVISIONER, Progress

RETRY_S = 120


class Provisioner(Agent):
    def observe(self, progress: Progress) -> None:
        for claim in progress.objects["PersistentVolumeClaim"].values():
            is_asked = PROVISIONER in claim["metadata"].get("annotations", {})
            if is_asked and uid_of(claim) not in self.tasks:
                self.tasks[uid_of(claim)] = Task(self._provision(claim))

    def _provision(self, claim: Object) -> Steps:
        life, driver = self.life, manifests.driver_name(self.life)
        if life.fault == "provisioner":
            self.note_failure()
            return
        source = {"component": f"{driver}_controller-0"}
        started = (
            f'External provisioner is provisioning volume for claim "{life.name}/{name_of(claim)}"'
        )
        self.report(claim, source, "Provisioning", started)
        while life.fault == "provisioning":
            self.note_failure()
            message = (
                f'failed to provision volume with StorageClass "{life.name}": '
                "rpc error: code = Unavailable desc = the storage backend does not respond"
            )
            self.report(claim, source, "ProvisioningFailed", message, is_warning=True)
            yield RETRY_S
            self.report(claim, source, "Provisioning", started)
        yield life.volume_s
        name = f"pvc-{uid_of(claim)}"
        spec = {
            "accessModes": claim["spec"]["accessModes"],
            "capacity": claim["spec"]["resources"]["requests"],
            "claimRef": {"namespace": life.name, "name": name_of(claim), "uid": uid_of(claim)},
            "csi": {"driver": driver, "volumeHandle": name},
            "storageClassName": life.name,
        }
        volume = new_object("PersistentVolume", name, labels={manifests.POOL: life.name}, spec=spec)
        self.client.create(volume)
        self.report(
            claim, source, "ProvisioningSucceeded", f"Successfully provisioned volume {name}"
        )
