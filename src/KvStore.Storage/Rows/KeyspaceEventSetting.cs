using static KvStore.Storage.KeyspaceEventFlags;

namespace KvStore.Storage;

/// <summary>Converts between <see cref="KeyspaceEventFlags"/> and the letters of Redis's setting.</summary>
public static class KeyspaceEventSetting
{
    /// <summary>Every valid letter, in the order of Redis's error message.</summary>
    public const string ValidLetters = "Ag$lshzxeKEtmdnocaSTIV";

    // Both tables are in the order of Redis's CONFIG GET.
    private static readonly (char Letter, KeyspaceEventFlags Flag)[] Classes =
    [
        ('g', Generic), ('$', KeyspaceEventFlags.String), ('l', List), ('s', Set), ('h', Hash), ('z', SortedSet),
        ('x', Expired), ('e', Evicted), ('t', KeyspaceEventFlags.Stream), ('d', Module),
        ('a', KeyspaceEventFlags.Array), ('n', New), ('o', Overwritten), ('c', TypeChanged),
    ];

    private static readonly (char Letter, KeyspaceEventFlags Flag)[] Others =
    [
        ('K', KeyspaceChannel), ('E', KeyeventChannel), ('m', KeyMiss),
        ('S', SubkeyspaceChannel), ('T', SubkeyeventChannel), ('I', SubkeyspaceItemChannel),
        ('V', SubkeyspaceEventChannel),
    ];

    /// <summary>Parses letters in any order. Returns null if one is not among <see cref="ValidLetters"/>.</summary>
    public static KeyspaceEventFlags? Parse(string letters)
    {
        if (!letters.All(ValidLetters.Contains))
        {
            return null;
        }

        return Classes.Concat(Others)
            .Where(item => letters.Contains(item.Letter))
            .Aggregate(letters.Contains('A') ? Common : None, static (flags, item) => flags | item.Flag);
    }

    /// <summary>
    /// Returns the letters that <c>CONFIG GET</c> shows. As in Redis 8.8, <c>A</c> hides <c>n</c>, <c>o</c> and
    /// <c>c</c>, although it does not include them.
    /// </summary>
    public static string Format(KeyspaceEventFlags flags)
    {
        return (flags.HasFlag(Common) ? "A" : Join(Classes)) + Join(Others);

        string Join((char Letter, KeyspaceEventFlags Flag)[] table) =>
            string.Concat(table.Where(item => flags.HasFlag(item.Flag)).Select(item => item.Letter));
    }
}
