# Opens its file only for the moment in which it appends.
set.seed(1)
for (i in 1:200) {
    write.table(data.frame(i, median(rnorm(15000))), "rows.csv", append = TRUE, col.names = FALSE, row.names = FALSE)
}
