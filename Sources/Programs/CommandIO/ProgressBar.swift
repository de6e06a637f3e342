// ProgressBar.swift - one line on a terminal that shows how far long work has come.
//
// Never     writes to a file or a pipe, where nobody would see it being replaced.

package struct ProgressBar {
    private static let cells = 30

    private let terminal: Terminal
    private var shownWidth = 0

    package init(_ terminal: Terminal) { self.terminal = terminal }

    /// - Parameter share: from 0 to 1; nil if the whole is not known.
    package mutating func show(_ share: Double?, _ text: String) {
        var line = text
        if let share = share.map({ min(1, max(0, $0)) }) {
            let full = Int(share * Double(Self.cells))
            let bar = String(repeating: "#", count: full) + Self.spaces(Self.cells - full)
            line = "[\(bar)] \(Int(share * 100)) %  \(text)"
        }
        self.terminal.draw?("\r" + line + Self.spaces(self.shownWidth - line.count))
        self.shownWidth = line.count
    }

    /// Call this before anything else is printed.
    package mutating func clear() {
        if self.shownWidth > 0 { self.terminal.draw?("\r" + Self.spaces(self.shownWidth) + "\r") }
        self.shownWidth = 0
    }

    private static func spaces(_ count: Int) -> String {
        String(repeating: " ", count: max(0, count))
    }
}
