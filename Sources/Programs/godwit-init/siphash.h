/* SipHash-2-4 (Aumasson and Bernstein, 2012), a message authentication code, for messages of whole 64-bit words. */
#pragma once

static inline unsigned long rotated(unsigned long word, int bits) { return word << bits | word >> (64 - bits); }

static inline void sip_rounds(unsigned long v[4], int count) {
    while (count--) {
        v[0] += v[1], v[1] = rotated(v[1], 13) ^ v[0], v[0] = rotated(v[0], 32);
        v[2] += v[3], v[3] = rotated(v[3], 16) ^ v[2];
        v[0] += v[3], v[3] = rotated(v[3], 21) ^ v[0];
        v[2] += v[1], v[1] = rotated(v[1], 17) ^ v[2], v[2] = rotated(v[2], 32);
    }
}

static inline unsigned long siphash(const unsigned long key[2], const unsigned long *words, unsigned long count) {
    unsigned long v[4] = {
        key[0] ^ 0x736f6d6570736575, key[1] ^ 0x646f72616e646f6d, key[0] ^ 0x6c7967656e657261, key[1] ^ 0x7465646279746573,
    };
    for (unsigned long at = 0; at <= count; at++) {
        unsigned long word = at < count ? words[at] : count * 8 << 56;
        v[3] ^= word, sip_rounds(v, 2), v[0] ^= word;
    }
    v[2] ^= 0xff, sip_rounds(v, 4);
    return v[0] ^ v[1] ^ v[2] ^ v[3];
}
