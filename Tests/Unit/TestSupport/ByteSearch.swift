// ByteSearch.swift - searches megabytes at the speed of the C library, also without optimization.

import Glibc

extension [UInt8] {
    /// Where `wanted` first stands, at or after `start`.
    package func offset(of wanted: [UInt8], from start: Int = 0) -> Int? {
        self.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress, let first = wanted.first else { return nil }
            let end = bytes.count - wanted.count + 1
            var next = start
            while next < end, let found = memchr(base + next, Int32(first), end - next) {
                let offset = base.distance(to: UnsafeRawPointer(found))
                if memcmp(found, wanted, wanted.count) == 0 { return offset }
                next = offset + 1
            }
            return nil
        }
    }
}
