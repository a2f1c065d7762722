using KvStore.Resp;

namespace KvStore.Commands;

/// <summary>The commands that the node supports, indexed by name. Names are case-insensitive.</summary>
public sealed class CommandTable
{
    private const int MaxNameBytes = 32;
    private const int MaxEchoedArguments = 128;
    private const int BucketCount = 1_024;
    private const int LowerCaseBit = 0x20;

    // A hash table that is searched with a request's bytes. A dictionary would have to transcode them first.
    private readonly Command[][] _buckets = new Command[BucketCount][];

    /// <summary>Builds the table and assigns each command its <see cref="Command.Id"/>.</summary>
    /// <exception cref="ArgumentException">Two commands have the same name.</exception>
    public CommandTable(IEnumerable<Command> commands)
    {
        All = [.. commands];
        Array.Fill(_buckets, []);
        foreach (var (id, command) in All.Index())
        {
            var name = Encoding.ASCII.GetBytes(command.Name);
            if (Find(name) is not null)
            {
                throw new ArgumentException($"The command '{command.Name}' is declared twice.", nameof(commands));
            }

            command.Id = id;
            ref var bucket = ref _buckets[GetBucketIndex(name)];
            bucket = [.. bucket, command];
        }
    }

    /// <summary>All commands, in declaration order.</summary>
    public IReadOnlyList<Command> All { get; }

    /// <summary>Formats the error for a request that names no command.</summary>
    public static string DescribeUnknown(Arguments request)
    {
        var name = request.GetExcerpt(0);
        var error = $"ERR unknown command '{name}'";
        if (UnsupportedCommands.FindAdvice(name) is { } advice)
        {
            return $"{error}: {advice}";
        }

        if (request.Count == 1)
        {
            return error;
        }

        var arguments = request.Rest
            .Take(MaxEchoedArguments)
            .Select(argument => $"'{Arguments.DecodeExcerpt(argument.Span)}' ");
        return $"{error}, with args beginning with: {Command.Truncate(string.Concat(arguments))}";
    }

    /// <summary>Returns the command with the given name, or null if there is none. Does not allocate.</summary>
    public Command? Find(ReadOnlySpan<byte> name)
    {
        if (name.Length > MaxNameBytes)
        {
            return null;
        }

        foreach (var command in _buckets[GetBucketIndex(name)])
        {
            if (Ascii.EqualsIgnoreCase(name, command.Name))
            {
                return command;
            }
        }

        return null;
    }

    /// <summary>Returns the command that a request names.</summary>
    /// <exception cref="CommandException">The command is unknown.</exception>
    public Command Get(Arguments request) =>
        Find(request[0].Span) ?? throw new CommandException(DescribeUnknown(request));

    private static uint GetBucketIndex(ReadOnlySpan<byte> name)
    {
        var hash = 0u;
        foreach (var letter in name)
        {
            hash = (31 * hash) + (uint)(letter | LowerCaseBit);
        }

        return hash % BucketCount;
    }
}
