/// Whether bytes spell a word; to compare strings would need Unicode's tables, which Embedded Swift leaves out.
func ~= (word: String, bytes: ArraySlice<UInt8>) -> Bool { bytes.elementsEqual(word.utf8) }
