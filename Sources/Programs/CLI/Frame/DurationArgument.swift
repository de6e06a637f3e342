// DurationArgument.swift - a duration on the command line.

import ArgumentParser
import Settings

/// A duration such as 90s, as an argument.
package struct DurationArgument: ExpressibleByArgument, Equatable {
    package var duration: Duration
    package init?(argument: String) {
        let weeks = argument.hasSuffix("w") ? UInt16(argument.dropLast()) : nil
        let text = weeks.map { "\(7 * Int($0))d" } ?? argument
        guard let duration = Quantity.duration(text) else { return nil }
        self.duration = duration
    }
}
