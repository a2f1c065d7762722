using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The keys that a <see cref="BlockingCommand"/> waits for, and for how long.</summary>
/// <param name="Type">
/// The data type that a key must hold to wake the command, or null if any change wakes it, including a deletion.
/// </param>
/// <param name="Keys">The keys, in the order of the request.</param>
/// <param name="Timeout">How long the client waits; infinite for no limit.</param>
public sealed record KeyWait(ValueKind? Type, IEnumerable<ReadOnlyMemory<byte>> Keys, TimeSpan Timeout)
{
    private static readonly TimeSpan MaxTimeout = TimeSpan.FromDays(49); // The limit of .NET timers.

    /// <summary>Replaces the command's handler, for a command that keeps state between executions.</summary>
    public DataHandler? Handler { get; init; }

    /// <summary>
    /// The stream IDs after which the command waits, if one of them is relative, such as <c>$</c>. The first execution
    /// of <see cref="Handler"/> resolves them in place.
    /// </summary>
    public ReadOnlyMemory<byte>[]? RelativeIds { get; init; }

    /// <summary>How often to execute the command again without a write, if time alone can satisfy it.</summary>
    public TimeSpan? RetryInterval { get; init; }

    /// <summary>Parses a request such as <c>BLPOP</c>, which starts with keys and ends with the timeout.</summary>
    /// <param name="count">The number of leading keys to wait for; 1 for <c>BLMOVE</c>.</param>
    internal static KeyWait ForKeys(ValueKind type, Arguments request, int count = int.MaxValue) =>
        new(type, request.Rest.SkipLast(1).Take(count), ParseTimeout(request, request.Count - 1));

    /// <summary>
    /// Parses a request such as <c>BLMPOP</c>, which starts with the timeout, a key count and the keys.
    /// </summary>
    internal static KeyWait ForCountedKeys(ValueKind type, Arguments request)
    {
        var timeout = ParseTimeout(request, 1);
        return new KeyWait(type, request.GetKeys(2, CommandException.InvalidNumKeys), timeout);
    }

    /// <summary>
    /// Converts a client's timeout. Zero, and anything beyond the range of a timer, means no timeout.
    /// </summary>
    public static TimeSpan ToTimeout(double seconds) => seconds == 0 || seconds > MaxTimeout.TotalSeconds
        ? System.Threading.Timeout.InfiniteTimeSpan
        : TimeSpan.FromSeconds(seconds);

    /// <summary>Pops from the first key that holds a collection.</summary>
    /// <returns>The result of <paramref name="pop"/>, or the null reply on which a blocking command blocks.</returns>
    internal static Reply PopFromFirst<T>(
        IEnumerable<ReadOnlyMemory<byte>> keys,
        Func<ReadOnlyMemory<byte>, T?> find,
        Func<ReadOnlyMemory<byte>, T, Reply> pop)
        where T : class
    {
        foreach (var key in keys)
        {
            if (find(key) is { } collection)
            {
                return pop(key, collection);
            }
        }

        return Reply.NullArray;
    }

    /// <summary>Parses a timeout in seconds.</summary>
    internal static TimeSpan ParseTimeout(Arguments request, int index)
    {
        var isNumber = Score.TryParse(request[index].Span, out var seconds);
        CommandException.ThrowIf(!isNumber || !double.IsFinite(seconds), "ERR timeout is not a float or out of range");
        CommandException.ThrowIf(seconds < 0, "ERR timeout is negative");
        CommandException.ThrowIf(seconds > long.MaxValue / 1000, "ERR timeout is out of range");
        return ToTimeout(seconds);
    }
}
