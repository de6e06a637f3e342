// InitCommand.swift - posthouse init.

package import ArgumentParser

package struct InitCommand: ParsableCommand {
    package static let configuration = CommandConfiguration(commandName: "init")
    package init() {}
}
