"""Checks Godwit's declarations of NVML and CUDA, and the stand-in's, against NVIDIA's headers: declarations.py FOLDER"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

from paths import REPOSITORY

HERE = Path(__file__).resolve().parent
STAND_INS = REPOSITORY / "integration/scenarios/python/gpu"
SOURCES = REPOSITORY / "Sources"
HEADER = (SOURCES / "C/CNVML/include/CNVML.h").read_text() + (SOURCES / "C/CCUDA/include/CCUDA.h").read_text()
# Each must fail the check.
MISTAKES = [
    ("uint64_t soft;\n    uint64_t hard;", "uint64_t hard;\n    uint64_t soft;"),
    ("uint64_t since", "unsigned since"),
    (", unsigned milliseconds", ""),
    ("NOT_FOUND = 6", "NOT_FOUND = 5"),
    ("reserved[6]", "reserved[5]"),
    ("size_t count", "unsigned count"),
]


def calls() -> dict[str, str]:
    """The type as which the sources call each symbol."""
    text = "".join(path.read_text() for path in (SOURCES / "System/GPU").glob("NVML*.swift"))
    found = {name: kind for kind, name in re.findall(r'(godwit_nvml_\w+) =\s+unsafe [\w.]+\(\s*"(nvml\w+)"', text)}
    found |= {name: f"godwit_nvml_device_{kind}" for kind, name in re.findall(r'(text|number)\("(nvml\w+)"', text)}
    for kind in ("Graphics", "Compute", "MPSCompute"):
        for version in (2, 3):
            found[f"nvmlDeviceGet{kind}RunningProcesses_v{version}"] = "godwit_nvml_device_processes"
    if missed := set(re.findall(r'"(nvml\w+)"', text)) - set(found):
        sys.exit(f"the types of these calls were not found: {missed}")
    return found


def errors(language: str, text: str, folder: str) -> str:
    includes = [f"-I{path}" for path in [folder, HERE, *SOURCES.glob("C/*/include")]]
    command = ["clang", "-fsyntax-only", "-Werror", "-Wno-deprecated-declarations", *includes, "-x", language, "-"]
    done = subprocess.run(command, input=text, text=True, capture_output=True, check=False)
    return done.stderr or "clang failed" * bool(done.returncode)


def assemble_kernel(folder: str) -> None:
    """That of `godwitd doctor --gpu-test`, which the stand-in does not read."""
    source = (SOURCES / "System/GPU/Checkpoints/CUDATestKernel.swift").read_text().split('"""')[1]
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "kernel.ptx").write_text(source)
        subprocess.run([Path(folder).parent / "bin/ptxas", "--gpu-name=sm_90", "kernel.ptx"], cwd=scratch, check=True)


def main(folder: str) -> None:
    types = calls()
    ours = (HERE / "declarations.cpp").read_text()
    for name, kind in types.items():
        ours += f"static_assert(same<{kind}, decltype(&{name})>);\n"
    for name in re.findall(r"GODWIT_NVML_(\w+) =", HEADER):
        prefix = "NVML" if name.startswith(("SUCCESS", "GPU_RECOVERY")) else "NVML_ERROR"
        ours += f"static_assert(GODWIT_NVML_{name} == {prefix}_{name});\n"
    stand_in = (STAND_INS / "libnvidia-ml.c").read_text()
    for name in re.findall(r"(?m)^(?:int |const char \*)(nvml\w+)", stand_in):
        stand_in += f"{types[name]} check_{name} = {name};\n"
    cuda_stand_in = (STAND_INS / "libcuda.c").read_text()
    for name in re.findall(r"\(\*godwit_(cu[A-Z]\w+)\)", HEADER):
        ours += f"static_assert(same<godwit_{name}, decltype(&{name})>);\n"
        ours += f"#ifdef {name}\n#error {name} has a newer version\n#endif\n"
        cuda_stand_in += f"godwit_{name} check_{name} = {name};\n"
    for name in re.findall(r"GODWIT_CUDA_(\w+) =", HEADER):
        prefix = "CUDA_ERROR" if name in ("OUT_OF_MEMORY", "NOT_READY") else "CU_PROCESS_STATE"
        ours += f"static_assert(int(GODWIT_CUDA_{name}) == {prefix}_{name});\n"
    assemble_kernel(folder)
    for wrong in MISTAKES:
        if not errors("c++", HEADER.replace(*wrong) + ours, folder):
            sys.exit(f"the planted mistake {wrong} was not found")
    for language, text in (("c++", HEADER + ours), ("c", stand_in), ("c", cuda_stand_in)):
        if found := errors(language, text, folder):
            sys.exit(found)
    print(f"{len(types)} calls of NVML, and those of CUDA, match NVIDIA's headers")


main(*sys.argv[1:])
