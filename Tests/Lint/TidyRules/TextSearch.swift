// TextSearch.swift - searches by the C library: tidy reads megabytes, often without optimization.

import Glibc

extension String {
    /// Whether `part` stands before the first NUL.
    func has(_ part: String) -> Bool { strstr(self, part) != nil }

    /// The text between line feeds, empty lines included.
    var lines: [String] {
        self.withCString { text in
            var lines: [String] = []
            var start = text
            let end = text + self.utf8.count
            while start <= end {
                let length = memchr(start, 10, end - start).map {
                    UnsafeRawPointer(start).distance(to: UnsafeRawPointer($0))
                }
                let line = UnsafeRawBufferPointer(start: start, count: length ?? end - start)
                lines.append(String(decoding: line, as: UTF8.self))
                start += line.count + 1
            }
            return lines
        }
    }
}
