// SipHash.swift - a keyed hash of 128 bits, so that nobody can choose keys that collide.
//
// Standard  SipHash-2-4 with 128 bits of output (Aumasson and Bernstein, 2012).

/// The key of a `SipHash`. That of a process's tables is never stored, and no result depends on it.
package struct HashSecret: Sendable {
    fileprivate let words: (UInt64, UInt64)

    package init(_ first: UInt64, _ second: UInt64) { self.words = (first, second) }

    /// For tests and tools, whose keys no adversary chooses.
    package static let known = HashSecret(0, 0)
}

package struct SipHash: Equatable {
    package let first: UInt64
    package let second: UInt64

    package init(_ bytes: [UInt8], _ secret: HashSecret) {
        var state = State(secret)
        bytes.withUnsafeBytes { bytes in
            var at = 0
            while at + 8 <= bytes.count {
                let word = bytes.loadUnaligned(fromByteOffset: at, as: UInt64.self)
                state.absorb(UInt64(littleEndian: word))
                at += 8
            }
            var last = UInt64(bytes.count) &<< 56
            while at < bytes.count {
                last |= UInt64(bytes[at]) &<< UInt64(8 * (at & 7))
                at += 1
            }
            state.absorb(last)
        }
        state.c ^= 0xEE
        self.first = state.squeeze()
        state.b ^= 0xDD
        self.second = state.squeeze()
    }

    private struct State {
        var a: UInt64, b: UInt64, c: UInt64, d: UInt64

        init(_ secret: HashSecret) {
            self.a = secret.words.0 ^ 0x736F_6D65_7073_6575
            self.b = secret.words.1 ^ 0x646F_7261_6E64_6F6D ^ 0xEE
            self.c = secret.words.0 ^ 0x6C79_6765_6E65_7261
            self.d = secret.words.1 ^ 0x7465_6462_7974_6573
        }

        mutating func absorb(_ word: UInt64) {
            self.d ^= word
            self.round()
            self.round()
            self.a ^= word
        }

        mutating func squeeze() -> UInt64 {
            self.round()
            self.round()
            self.round()
            self.round()
            return self.a ^ self.b ^ self.c ^ self.d
        }

        @inline(__always)
        private mutating func round() {
            self.a &+= self.b
            self.b = (self.b &<< 13 | self.b &>> 51) ^ self.a
            self.a = self.a &<< 32 | self.a &>> 32
            self.c &+= self.d
            self.d = (self.d &<< 16 | self.d &>> 48) ^ self.c
            self.a &+= self.d
            self.d = (self.d &<< 21 | self.d &>> 43) ^ self.a
            self.c &+= self.b
            self.b = (self.b &<< 17 | self.b &>> 47) ^ self.c
            self.c = self.c &<< 32 | self.c &>> 32
        }
    }
}
