using System.Collections.Frozen;
using KvStore.Resp;

namespace KvStore.Node.Redis.Metadata;

/// <summary>The commands that the node supports, indexed by name. Names are case-insensitive.</summary>
internal sealed class CommandTable
{
    private const int MaxNameBytes = 32;
    private const int MaxEchoedArguments = 128;

    private readonly FrozenDictionary<string, Command>.AlternateLookup<ReadOnlySpan<char>> _byName;

    /// <summary>Builds the table and assigns each command its <see cref="Command.Id"/>.</summary>
    /// <exception cref="ArgumentException">Two commands have the same name.</exception>
    public CommandTable(IEnumerable<Command> commands)
    {
        All = [.. commands];
        for (var i = 0; i < All.Count; i++)
        {
            All[i].Id = i;
        }

        // ToDictionary rejects duplicates, whereas ToFrozenDictionary can let the last one win.
        _byName = All.ToDictionary(command => command.Name, StringComparer.OrdinalIgnoreCase)
            .ToFrozenDictionary(StringComparer.OrdinalIgnoreCase)
            .GetAlternateLookup<ReadOnlySpan<char>>();
    }

    /// <summary>All commands, in declaration order.</summary>
    public IReadOnlyList<Command> All { get; }

    /// <summary>Returns the command with the given name, or null if there is none. Does not allocate.</summary>
    public Command? Find(ReadOnlySpan<byte> name)
    {
        Span<char> text = stackalloc char[MaxNameBytes];
        var isAscii = name.Length <= MaxNameBytes && Ascii.ToUtf16(name, text, out _) == OperationStatus.Done;
        return isAscii && _byName.TryGetValue(text[..name.Length], out var command) ? command : null;
    }

    /// <summary>Returns the command that a request names.</summary>
    /// <exception cref="CommandException">The command is unknown.</exception>
    public Command Get(Arguments request) => Find(request[0].Span) ?? throw CreateUnknownCommandError(request);

    private static CommandException CreateUnknownCommandError(Arguments request)
    {
        var name = request.GetString(0);
        var error = $"ERR unknown command '{Command.Truncate(name)}'";
        if (UnsupportedCommands.FindAdvice(name) is { } advice)
        {
            return new CommandException($"{error}: {advice}");
        }

        if (request.Count == 1)
        {
            return new CommandException(error);
        }

        var arguments = request.Rest
            .Take(MaxEchoedArguments)
            .Select(argument => $"'{Command.Truncate(Encoding.UTF8.GetString(argument.Span))}' ");
        return new CommandException($"{error}, with args beginning with: {Command.Truncate(string.Concat(arguments))}");
    }
}
