// Metric.swift - reads one series from the text of `/metrics`.

import Foundation
import TestSupport

enum Metric {
    /// A documented series that the node has not counted yet is 0.
    ///
    /// - Throws: the series is neither in `page` nor in the reference of metrics.
    static func value(_ series: String, in page: String) throws -> Double {
        for line in page.split(separator: "\n") where line.hasPrefix(series + " ") {
            guard let value = Double(line.dropFirst(series.count + 1)) else {
                throw Failure("not a number: \(line)")
            }
            return value
        }
        guard try self.isDocumented(series) else { throw Failure("there is no metric \(series)") }
        return 0
    }

    private static func isDocumented(_ series: String) throws -> Bool {
        let reference = try String(
            contentsOf: Repository.url("Docs/Reference/Metrics.md"), encoding: .utf8)
        let words = self.words(series[...])
        let start = "| `\(words[0])` |"
        guard let row = reference.split(separator: "\n").first(where: { $0.hasPrefix(start) })
        else { return false }
        let labels = Set(self.words(row.split(separator: "|")[2]))
        return words.count == 1 ? labels.isEmpty : labels.isSuperset(of: words.dropFirst())
    }

    private static func words(_ text: Substring) -> [Substring] {
        text.split { !$0.isLetter && !$0.isNumber && $0 != "_" }
    }
}
