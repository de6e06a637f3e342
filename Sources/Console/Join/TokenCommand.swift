// TokenCommand.swift - posthouse token.

package import ArgumentParser

package struct TokenCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(commandName: "token")
    package init() {}
}
