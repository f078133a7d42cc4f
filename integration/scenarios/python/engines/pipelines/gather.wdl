version 1.0

workflow main {
  input { String image }
  scatter (word in ["a", "b"]) {
    call split { input: image = image, word = word }
  }
  call join { input: image = image, parts = flatten(split.parts) }
  call broken { input: image = image, lines = join.lines }
}

task split {
  input {
    String image
    String word
  }
  command <<<
    echo ~{word}1 >1.txt
    echo ~{word}2 >2.txt
  >>>
  output { Array[File] parts = glob("*.txt") }
  runtime {
    docker: image
    deadline: "1h"
    cpu_time: "1s"
  }
}

task join {
  input {
    String image
    Array[File] parts
  }
  command <<<
    cat ~{sep=" " parts} | tr a-z A-Z
  >>>
  output { Array[String] lines = read_lines(stdout()) }
  runtime {
    docker: image
    cpu: 1
    memory: "500 MB"
  }
}

task broken {
  input {
    String image
    Array[String] lines
  }
  command <<<
    echo "on purpose" >&2
    exit 3
  >>>
  runtime { docker: image }
}
