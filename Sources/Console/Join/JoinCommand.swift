// JoinCommand.swift - posthouse join.

package import ArgumentParser

package struct JoinCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(commandName: "join")
    package init() {}
}
