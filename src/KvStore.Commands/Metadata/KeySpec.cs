using KvStore.Resp;

namespace KvStore.Commands;

/// <summary>Finds the keys of a request whose positions depend on its other arguments.</summary>
public delegate IEnumerable<ReadOnlyMemory<byte>> KeyFinder(Arguments request);

/// <summary>
/// Describes which arguments of a command are keys, and which access the command needs to each. Positions are indexes
/// into the request, where 0 is the command name.
/// </summary>
public sealed record KeySpec
{
    private KeySpec()
    {
    }

    /// <summary>The specification of a command without keys.</summary>
    public static KeySpec None { get; } = new();

    /// <summary>The position of the first key.</summary>
    public int First { get; private init; } = 1;

    /// <summary>
    /// The position of the last key. Negative counts from the end; 0 means no key has a fixed position.
    /// </summary>
    public int Last { get; private init; }

    /// <summary>The distance from one key to the next.</summary>
    public int Step { get; init; } = 1;

    /// <summary>Whether at least one key has a fixed position.</summary>
    public bool HasFixedKeys => Last != 0;

    /// <summary>Whether a <see cref="KeyFinder"/> contributes keys.</summary>
    public bool HasFinder => Finder is not null;

    /// <summary>Whether <see cref="First"/>, <see cref="Last"/> and <see cref="Step"/> can miss keys.</summary>
    public bool IsMovable => IsCounted || HasFinder;

    /// <summary>Whether the argument before <see cref="First"/> is the number of keys.</summary>
    public bool IsCounted { get; private init; }

    /// <summary>
    /// The access to the key at <see cref="First"/>, to the next and so on. The last element applies to all remaining
    /// keys. Empty if no key has a fixed position, or if the options decide the access.
    /// </summary>
    public IReadOnlyList<KeyAccess> Accesses { get; private init; } = [];

    /// <summary>The access to the keys that a <see cref="KeyFinder"/> contributes.</summary>
    public KeyAccess FinderAccess { get; private init; }

    /// <summary>The position that was given to <see cref="AndCounted"/>; null if there is none.</summary>
    public int? FinderCountIndex { get; private init; }

    // Replaces Accesses for a command whose options decide the access.
    private Func<Arguments, KeyAccess>? GetAccess { get; init; }

    private KeyFinder? Finder { get; init; }

    /// <summary>Specifies a single key.</summary>
    public static KeySpec One(KeyAccess access, int index = 1) => Range(index, index, access);

    /// <summary>Specifies one key at position 1, whose access depends on the options (<c>SET … GET</c>).</summary>
    public static KeySpec One(Func<Arguments, KeyAccess> getAccess) => new() { Last = 1, GetAccess = getAccess };

    /// <summary>Specifies consecutive keys.</summary>
    /// <param name="last">The position of the last key; negative counts from the end.</param>
    /// <param name="access">The access to the first key.</param>
    /// <param name="laterAccesses">
    /// The access to the following keys. The last value given applies to all others.
    /// </param>
    public static KeySpec Range(int first, int last, KeyAccess access, params KeyAccess[] laterAccesses) =>
        new() { First = first, Last = last, Accesses = [access, .. laterAccesses] };

    /// <summary>Specifies keys that follow a <c>numkeys</c> argument at <paramref name="countIndex"/>.</summary>
    public static KeySpec Counted(int countIndex, KeyAccess access) =>
        One(access, countIndex + 1) with { IsCounted = true };

    /// <summary>Specifies keys that can only be found by parsing the request.</summary>
    public static KeySpec Movable(KeyFinder finder, KeyAccess access) => None.And(finder, access);

    /// <summary>Adds the keys that <paramref name="finder"/> returns. A specification has at most one finder.</summary>
    public KeySpec And(KeyFinder finder, KeyAccess access) => HasFinder
        ? throw new InvalidOperationException("The key specification already has a finder.")
        : this with { Finder = finder, FinderAccess = access };

    /// <summary>Adds keys that follow a <c>numkeys</c> argument at <paramref name="countIndex"/>.</summary>
    public KeySpec AndCounted(int countIndex, KeyAccess access) =>
        And(request => GetCountedKeys(request, countIndex, step: 1), access) with { FinderCountIndex = countIndex };

    /// <summary>Returns the last fixed position that can hold a key in a request of the given length.</summary>
    public int GetLastPosition(int argumentCount) =>
        Last < 0 ? argumentCount + Last : Math.Min(Last, argumentCount - 1);

    /// <summary>Returns the keys of a request. An invalid <c>numkeys</c> argument yields no keys.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> GetKeys(Arguments request)
    {
        var keys = GetPositionalKeys(request);
        return Finder is null ? keys : keys.Concat(Finder(request));
    }

    /// <summary>Returns the keys of a request, each with the access that the command needs to it.</summary>
    public IEnumerable<(ReadOnlyMemory<byte> Key, KeyAccess Access)> GetKeysWithAccess(Arguments request)
    {
        var keys = GetPositionalKeys(request)
            .Select((key, i) => (key, GetAccess?.Invoke(request) ?? Accesses[Math.Min(i, Accesses.Count - 1)]));
        return Finder is null ? keys : keys.Concat(Finder(request).Select(key => (key, FinderAccess)));
    }

    private static IEnumerable<ReadOnlyMemory<byte>> GetCountedKeys(Arguments request, int countIndex, int step)
    {
        var maxCount = (request.Count - countIndex - 1) / step;
        if (!Arguments.TryParseInteger(request[countIndex].Span, out var count) || count <= 0 || count > maxCount)
        {
            return [];
        }

        return Enumerable.Range(0, (int)count).Select(i => request[countIndex + 1 + (i * step)]);
    }

    private IEnumerable<ReadOnlyMemory<byte>> GetPositionalKeys(Arguments request) =>
        IsCounted ? GetCountedKeys(request, First - 1, Step) : GetFixedKeys(request);

    private IEnumerable<ReadOnlyMemory<byte>> GetFixedKeys(Arguments request)
    {
        for (var i = First; i <= GetLastPosition(request.Count); i += Step)
        {
            yield return request[i];
        }
    }
}
