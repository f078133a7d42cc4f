# The workers are connected by TCP on the loopback interface.
# R's timeout is in wall time, which goes on while a node is lost.
workers <- parallel::makeCluster(2, setup_timeout = 3600, methods = FALSE, rscript_args = "--default-packages=stats")
for (i in 1:40) {
    medians <- parallel::parSapply(workers, 2 * i + 0:1, function(seed) {
        set.seed(seed)
        median(rnorm(50000))
    })
    cat(i, medians, "\n", file = "medians.txt", append = TRUE)
}
parallel::stopCluster(workers)
