// LiteralVariables.swift - warns of `${NAME}` in a value, since nothing replaces it.
//
// Never     quotes the value, which may be a secret.

extension SettingsDocument {
    var warningsOfVariables: [SettingsFault] {
        self.entries.flatMap { self.warnings(in: $0.value, at: $0.key) }
    }

    private func warnings(in node: RawNode, at path: String) -> [SettingsFault] {
        guard node.hasVariable else { return [] }
        if case .table(let entries) = node {
            return entries.flatMap { self.warnings(in: $0.value, at: "\(path).\($0.key)") }
        }
        if case .list(let nodes) = node, case .table? = nodes.first {
            return nodes.enumerated().flatMap { self.warnings(in: $1, at: "\(path)[\($0)]") }
        }
        let key = path.split(separator: ".").map { $0.prefix { $0 != "[" } }.joined(separator: ".")
        return [
            self.place(path).fault(
                "\(key) has a ${NAME}, which is taken literally",
                "settings expand no variables, so write the value itself")
        ]
    }
}

extension RawNode {
    /// `${1}` is no variable: it is a group of a pattern.
    fileprivate var hasVariable: Bool {
        switch self {
        case .text(let text):
            guard text.utf8.contains(UInt8(ascii: "$")) else { return false }
            return text.ranges(of: "${").contains { opening in
                let rest = text[opening.upperBound...]
                return (rest.first?.isLetter == true || rest.first == "_") && rest.contains("}")
            }
        case .list(let nodes): return nodes.contains(where: \.hasVariable)
        case .table(let entries): return entries.contains(where: \.value.hasVariable)
        case .number, .real, .flag, .day, .moment: return false
        }
    }
}
