// TableScanner.swift - cuts one row of a table into its cells.
//
// Standard  RFC 4180. A quote that does not enclose a whole cell is text, so it harms one row only.

import Primitives

struct TableScanner {
    private static let quote = UInt8(ascii: "\"")
    private static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// With `.lineFeed`, each line is one cell.
    let separator: UInt8

    /// The trimmed cells of the first row, and the place after its line end.
    func row(in bytes: ArraySlice<UInt8>) -> (cells: [String], end: Int) {
        // Files that were joined have a mark in the middle.
        var rest = bytes.starts(with: Self.byteOrderMark) ? bytes.dropFirst(3) : bytes
        var cells: [String] = []
        while true {
            let quoted = self.quoted(&rest)
            let plain = rest.prefix { !self.endsCell($0) }
            rest = rest[plain.endIndex...]
            cells.append(SavedText.trimmed(String(decoding: quoted ?? plain, as: UTF8.self)[...]))
            if rest.popFirst() ?? .lineFeed == .lineFeed { return (cells, rest.startIndex) }
        }
    }

    private func endsCell(_ byte: UInt8) -> Bool { byte == .lineFeed || byte == self.separator }

    /// Takes a cell that is wholly in quotes. `"jo doe"@example.org` is none.
    private func quoted(_ rest: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        var scan = rest.drop { $0 == 0x20 }
        guard scan.popFirst() == Self.quote else { return nil }
        var text: ArraySlice<UInt8> = []
        while let next = scan.firstIndex(of: Self.quote) {
            text += scan[..<next]
            scan = scan[(next + 1)...]
            guard scan.first == Self.quote else {
                scan = scan.drop { $0 == 0x20 }
                guard scan.first.map(self.endsCell) ?? true else { return nil }
                rest = scan
                return text
            }
            text.append(scan.removeFirst())
        }
        return nil
    }
}
