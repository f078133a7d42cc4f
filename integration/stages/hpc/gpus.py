"""The stand-in for NVIDIA's driver, for agents of the ordinary account."""

from gpu.stand_in import Driver, compile_all
from world import World

# Prints the container's GPUs, and fails unless the loader finds the driver.
SHOW_GPUS = (
    "echo /dev/nvidia[0-9]; case $(LD_PRELOAD=libcuda.so.1 cat /proc/self/maps) in *libcuda*) ;; *) exit 1; esac"
)


def install_driver(world: World) -> dict[str, str]:
    """Returns the variables with which an agent finds two GPUs."""
    driver = Driver(world.folder, "node")
    compile_all(driver.folder.parent)
    driver.set_devices("40,40")
    return {
        "LD_LIBRARY_PATH": str(driver.folder.parent),
        "GODWIT_GPU_STAND_IN": str(driver.folder),
        "GODWIT_GPUS_CDI_FOLDERS": str(driver.folder / "cdi"),
    }
