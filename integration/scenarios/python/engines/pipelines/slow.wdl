version 1.0

workflow main {
  input { String image }
  call slow { input: image = image }
}

task slow {
  input { String image }
  command <<<
    sleep 600
  >>>
  runtime { docker: image }
}
