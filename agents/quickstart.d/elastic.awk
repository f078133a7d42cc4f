# Draws lines of "SECOND WORKING CHANGING LEFT" as SVG: nodes as columns, the tasks that are not done as a line.
{ time[NR] = $1; working[NR] = $2; changing[NR] = $3; left[NR] = $4; if ($4 > most) most = $4 }
function x(second) { return 50 + 560 * second / (time[NR] + 1) }
function text(at, y, anchor, words) { printf "<text x='%d' y='%d' text-anchor='%s'>%s</text>\n", at, y, anchor, words }
function column(i, from, count, colour) {
    printf "<rect x='%.1f' y='%d' width='%.1f' height='%d' fill='%s'/>\n", x(time[i]), 250 - 40 * (from + count),
        x(i < NR ? time[i + 1] : time[i] + 1) - x(time[i]) + 0.4, 40 * count, colour
}
END {
    print "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 660 290' font-family='sans-serif' font-size='13'>"
    print "<rect width='660' height='290' fill='white'/>"
    for (i = 1; i <= NR; i++) {
        column(i, 0, working[i], "#8fb8de")
        column(i, working[i], changing[i], "#dfe8f1")
        line = line sprintf("%.1f,%.1f ", x(time[i]), 250 - 200 * left[i] / (most ? most : 1))
    }
    printf "<polyline points='%s' fill='none' stroke='#c0392b' stroke-width='2'/>\n", line
    for (i = 0; i <= 5; i++) {
        text(42, 254 - 40 * i, "end", i)
        text(618, 254 - 40 * i, "start", int(most * i / 5))
    }
    for (i = 0; i <= time[NR]; i += 10) text(x(i), 270, "middle", i " s")
    text(20, 26, "start", "nodes (pale: coming or going)")
    text(640, 26, "end", "line: tasks that are not done")
    print "</svg>"
}
