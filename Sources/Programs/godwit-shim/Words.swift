/// Compares bytes with a word; comparing strings would need the Unicode tables that Embedded Swift omits.
func ~= (word: String, bytes: ArraySlice<UInt8>) -> Bool { bytes.elementsEqual(word.utf8) }
