// DurationArgument.swift - a duration on the command line.

import ArgumentParser
import Settings

/// A duration such as 90s, as an argument.
package struct DurationArgument: ExpressibleByArgument, Equatable {
    package var duration: Duration
    package init?(argument: String) {
        guard let duration = Quantity.duration(argument) else { return nil }
        self.duration = duration
    }
}
