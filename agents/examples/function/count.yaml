# Counts the words of a file. With a `trigger` and an `output`, it would run for each file that arrives in a folder.
function: count
image: debian:12-slim
command: [sh, -c, 'wc -w < "$INPUT_FILE_PATH" > "$TMP_OUTPUT_DIR/words"']
