// FieldGroup.swift - fields as reports have them: in status parts, and in quoted headers.
//
// Rule      hosts wrap long lines without a blank, so a line that is no field continues the last.

import SMTP

struct FieldGroup {
    private(set) var fields: [MessageParts.Field] = []

    /// In lower case; nil if the line begins no field.
    static func name(of line: TextLine) -> String? {
        HeaderFields.colon(line).map { line[..<$0].trimmed.map(Syntax.lower)[...].string }
    }

    init(_ fields: [MessageParts.Field] = []) { self.fields = fields }

    /// Up to the first empty line after a field.
    init(header lines: some Sequence<TextLine>) {
        for line in lines {
            if line.isEmpty, !self.fields.isEmpty { break }
            self.add(line)
        }
    }

    mutating func add(_ line: TextLine) {
        if let name = Self.name(of: line) {
            let value = line.drop { $0 != UInt8(ascii: ":") }.dropFirst()
            self.fields.append((name, Array(value.trimmed)))
        } else if let last = self.fields.indices.last, !line.isBlank {
            if !self.fields[last].value.isEmpty { self.fields[last].value.append(0x20) }
            self.fields[last].value += line.trimmed
        }
    }

    /// The first of that name.
    subscript(name: String) -> TextLine? { self.fields.first { $0.name == name }?.value[...] }

    /// In all fields of these names, up to `Limit.recipients`.
    func addresses(in names: String...) -> [String] {
        let values = self.fields.lazy.filter { names.contains($0.name) }.map(\.value)
        let text = Array(values.joined(separator: [0x20]).prefix(ReportReading.Limit.textBytes))
        return Mention.all(in: text[...], takesUTF8: true).prefix(ReportReading.Limit.recipients)
            .map(\.address)
    }
}
