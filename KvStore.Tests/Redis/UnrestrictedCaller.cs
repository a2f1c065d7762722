using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Redis;

/// <summary>A caller with every permission, for tests that execute commands without a connection.</summary>
internal sealed class UnrestrictedCaller : IRedisCaller
{
    public static UnrestrictedCaller Instance { get; } = new();

    public CommandTable Commands => BuiltInCommands.Table;

    public bool CanFlush => true;

    public long ClientMemoryBytes => long.MaxValue;

    public LocalScriptCache LocalScripts => new(); // Tests share this caller, and must not share scripts.

    /// <summary>The budget of all scripts. Without it, each gets its own, with room for the largest value.</summary>
    public MemoryBudget? Budget { get; init; }

    public MemoryAccount Account => (Budget ?? CreateBudget(400 << 20)).Open(() => "", () => { });

    public RunningScripts RunningScripts { get; } = new();

    public string? ReadOnlyError => null;

    public string DescribeUser() => "default";

    public bool CanAccessPrefix(Arguments request, ReadOnlyMemory<byte> prefix, KeyAccess access, Transaction txn) =>
        true;

    public Func<ReadOnlyMemory<byte>, bool> CreateKeyFilter(Arguments request, Transaction txn) => static _ => true;

    public void Defer(Transaction txn, Action effect) => effect();

    public static MemoryBudget CreateBudget(long bytes) =>
        new(bytes, TimeProvider.System, NullLogger<MemoryBudget>.Instance);

    /// <summary>Finds and validates the command of a request, as a connection does.</summary>
    /// <exception cref="CommandException">The request is invalid.</exception>
    public static Command Resolve(Arguments request)
    {
        if (!CommandDispatcher.TryResolve(BuiltInCommands.Table, request, out var command, out var error))
        {
            throw new CommandException(error);
        }

        command.ValidateArguments(request);
        return command;
    }

    public string? CheckPermission(Command command, Arguments request, string context, Transaction? txn) => null;

    public bool IsPermitted(Command command, Arguments request, Transaction txn) => true;

    public bool CanReadAllKeys(Arguments request, Transaction txn) => true;

    public void TrackKeys(Command command, Arguments request, Transaction? pinned)
    {
    }

    public void OnScriptCall(Command command, Arguments request, Transaction txn)
    {
    }

    public int CountAcknowledgements() => 0;

    public int CountReceivers(Publication publication, Transaction txn) => 0;

    public string GetInfo(Transaction txn, IReadOnlySet<string> sections) =>
        sections.Contains("keyspace") ? string.Join(" ", InfoReport.GetKeyspaceSection(txn)) : "";
}
