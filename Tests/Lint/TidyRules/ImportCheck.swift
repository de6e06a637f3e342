// ImportCheck.swift - imports agree with Package.swift, and pure targets stay pure.
//
// SwiftPM alone would let a target import the dependencies of its dependencies.

package enum ImportCheck {
    /// An `import` line.
    package struct Import: Equatable {
        /// `Module`, or `Module.Symbol` when one declaration is imported.
        package let name: String
        package let line: Int
        package var module: String {
            String(self.name.prefix { $0 != "." })
        }
    }

    package static func imports(of text: CodeText) -> [Import] {
        let kinds: Set<String> = [
            "struct", "class", "enum", "protocol", "func", "var", "let", "typealias",
        ]
        return text.words.filter { $0.word == "import" }.compactMap { _, offset in
            let number = text.line(at: offset)
            let words = text.codeLine(number).split(separator: " ").map(String.init)
            guard let at = words.firstIndex(of: "import"), at + 1 < words.count,
                words[..<at].allSatisfy({ $0.hasPrefix("@") || self.access.contains($0) })
            else { return nil }
            let rest = words[(at + 1)...]
            let name = kinds.contains(rest.first ?? "") ? rest.dropFirst().first : rest.first
            return name.map { Import(name: $0, line: number) }
        }
    }

    private static let access: Set<String> = [
        "package", "public", "internal", "private", "fileprivate",
    ]

    /// Rules for one file of `target`.
    static func check(_ text: CodeText, target: Manifest.Target) -> [Finding] {
        let isPure =
            ImportRules.pureTargets.contains(target.name)
            || ImportRules.pureFolders.contains(where: text.path.hasPrefix)
        let findings = self.imports(of: text).compactMap { item in
            self.objection(to: item, in: target, isPure: isPure).map {
                Finding(text.path, item.line, "import", $0)
            }
        }
        return isPure ? findings + self.purity(text) + self.librariesInState(text) : findings
    }

    private static func librariesInState(_ text: CodeText) -> [Finding] {
        guard text.path.hasPrefix(ImportRules.stateFolder) else { return [] }
        return text.words.filter { ImportRules.stateBans.contains($0.word) }.map { word, offset in
            Finding(
                text.path, text.line(at: offset), "pure",
                "`\(word)` depends on a library's version: put the result into the command")
        }
    }

    private static func objection(to item: Import, in target: Manifest.Target, isPure: Bool)
        -> String?
    {
        let module = item.module
        let pure = ImportRules.pureTargets.union(ImportRules.pureImports)
        if isPure, pure.isDisjoint(with: [module, item.name]) {
            return "pure code must not import \(item.name)"
        }
        if module == "Glibc", ImportRules.withoutGlibc.contains(target.name) {
            return "\(target.name) must not import Glibc: call the system through a lower target"
        }
        if ImportRules.toolchainForTools.contains(module) {
            let isShipped = target.path.hasPrefix("Sources/") && target.type != "plugin"
            return isShipped ? "the program must not import \(module)" : nil
        }
        let declared = target.targets.union(target.products).union(ImportRules.toolchain)
        return declared.contains(module)
            ? nil : "Package.swift does not let \(target.name) import \(module)"
    }

    /// Dependencies that no file of the target imports.
    static func unused(by target: Manifest.Target, imported: Set<String>) -> [Finding] {
        // The program names some products only to fix the versions of their packages.
        let products = target.type == "executable" ? [] : target.products
        return target.targets.union(products).subtracting(imported).sorted().map {
            Finding("Package.swift", 0, "import", "\(target.name) does not import \($0): remove it")
        }
    }

    /// A rule for a target or folder that was renamed would silently check nothing.
    static func staleRules(_ manifest: Manifest, files: [String]) -> [Finding] {
        let targets = ImportRules.pureTargets.union(ImportRules.withoutGlibc)
            .subtracting(manifest.targets.map(\.name))
        let folders = ImportRules.pureFolders.filter { folder in
            !files.contains { $0.hasPrefix(folder) }
        }
        return (targets.sorted() + folders).map {
            Finding("Tests/Lint/TidyRules/ImportRules.swift", 0, "import", "there is no \($0)")
        }
    }

    static func purity(_ text: CodeText) -> [Finding] {
        var findings: [Finding] = []
        for (word, offset) in text.words {
            // A member of ours may have any name: `.print`, but not `print(`.
            if text.previous(before: offset) == UInt8(ascii: "."), !ImportRules.dice.contains(word),
                word != "hashValue"
            {
                continue
            }
            let line = text.line(at: offset)
            if let remedy = ImportRules.pureBans[word] {
                if self.isLabel(text, word, offset) { continue }
                if word == "Date", ImportRules.calendarFiles.contains(text.path) { continue }
                // `hash(into:)` only feeds a dictionary's hasher, as a synthesized one does.
                let next = text.next(from: offset + word.utf8.count)?.byte
                if word == "Hasher", next == UInt8(ascii: ")") { continue }
                findings.append(Finding(text.path, line, "pure", "`\(word)`: \(remedy)"))
            } else if ImportRules.dice.contains(word), self.isSystemDice(text, word, offset) {
                findings.append(
                    Finding(
                        text.path, line, "pure", "`\(word)(`: hand it a Generator with `using:`"))
            }
        }
        return findings
    }

    /// `Date:` in a call or a literal is a label, not the type.
    private static func isLabel(_ text: CodeText, _ word: String, _ offset: Int) -> Bool {
        guard text.next(from: offset + word.utf8.count)?.byte == UInt8(ascii: ":") else {
            return false
        }
        let before = text.previous(before: offset)
        return before == UInt8(ascii: "(") || before == UInt8(ascii: ",")
    }

    /// A call of `random(…)` and its like without `using:`; declaring one is not a call.
    private static func isSystemDice(_ text: CodeText, _ word: String, _ offset: Int) -> Bool {
        let after = offset + word.utf8.count
        guard after < text.code.count, text.code[after] == UInt8(ascii: "(") else { return false }
        var depth = 0
        var end = after
        while end < text.code.count {
            if text.code[end] == UInt8(ascii: "(") { depth += 1 }
            if text.code[end] == UInt8(ascii: ")") {
                depth -= 1
                if depth == 0 { break }
            }
            end += 1
        }
        let call = String(decoding: text.code[after..<end], as: UTF8.self)
        return !call.contains("using")
    }

    /// A C module that two Swift targets import is no longer behind one wrapper.
    package static func wrappers(
        of modules: Set<String>, _ imports: [(target: String, path: String, item: Import)]
    )
        -> [Finding]
    {
        modules.sorted().flatMap { module -> [Finding] in
            let users = imports.filter { $0.item.module == module }
            let targets = Set(users.map(\.target)).sorted()
            guard targets.count > 1 else { return [] }
            return users.map {
                Finding(
                    $0.path, $0.item.line, "wrapper",
                    "\(module) is imported by \(targets.joined(separator: " and ")): "
                        + "keep it in one and give the others a Swift interface")
            }
        }
    }
}
