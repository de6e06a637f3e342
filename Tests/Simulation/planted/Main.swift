// Main.swift - plants one mistake after the other and looks how soon simulator or explorer find it.
//
// Usage     planted [--root DIR] [--work DIR] [--seeds N] [--only NAME]... [--list]
//           NAME is a bug, or a program for all of its bugs. --list checks that each patch fits.
// Gives     a table; exit code 1 if a mistake is not found, or its place is not there exactly once.
// Never     a flag in the product: mistakes live in a copy, one at a time.

import Foundation

@main
enum Main {
    static func main() throws {
        var root = FileManager.default.currentDirectoryPath
        var work = NSTemporaryDirectory()
        var seeds = 2000
        var only: [String] = []
        var onlyLists = false
        var words = CommandLine.arguments.dropFirst()[...]
        while let word = words.popFirst() {
            switch word {
            case "--root": root = words.popFirst() ?? root
            case "--work": work = words.popFirst() ?? work
            case "--seeds": seeds = Int(words.popFirst() ?? "") ?? seeds
            case "--only": only.append(words.popFirst() ?? "")
            case "--list": onlyLists = true
            case _:
                print("planted [--root DIR] [--work DIR] [--seeds N] [--only NAME]... [--list]")
                exit(2)
            }
        }
        var copy = try SourceCopy(root: root, work: work)
        var (count, failed) = (0, 0)
        for checker in Checker.allCases {
            for bug in checker.bugs
            where only.isEmpty || only.contains(bug.name) || only.contains(checker.product) {
                let name = bug.name.padding(toLength: 28, withPad: " ", startingAt: 0)
                count += 1
                do {
                    _ = try copy.patched([bug])
                    let text =
                        onlyLists ? bug.why : try copy.look(for: bug, with: checker, seeds: seeds)
                    guard let text else { throw PlantingFailure(description: "not found") }
                    print(name, text)
                } catch {
                    failed += 1
                    print(name, "FAILED:", error)
                }
                fflush(nil)
            }
        }
        print("\(count) bugs, \(failed) failed")
        exit(failed == 0 && count > 0 ? 0 : 1)
    }
}
