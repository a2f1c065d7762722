using KvStore.Commands;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The key or channel patterns of an ACL selector, each with the access that it grants.</summary>
internal sealed class PatternList
{
    private readonly List<(byte[] Pattern, KeyAccess Access)> _entries = [];
    private readonly Dictionary<string, int> _indexes = []; // Of _entries, by pattern.

    /// <summary>Whether the list grants full access to every name.</summary>
    public bool AllowsAll { get; private set; }

    /// <summary>Adds a pattern, or extends the access of an identical one.</summary>
    /// <returns>The error message, or null on success.</returns>
    public string? Add(string text, KeyAccess access = KeyAccess.ReadWrite)
    {
        var pattern = Encoding.UTF8.GetBytes(text);
        if (text == "*" && access == KeyAccess.ReadWrite)
        {
            Clear();
            _entries.Add((pattern, access));
            AllowsAll = true;
            return null;
        }

        if (AllowsAll)
        {
            return "An earlier rule already allows all names. Start with 'resetkeys' or 'resetchannels'";
        }

        if (_indexes.TryGetValue(text, out var index))
        {
            _entries[index] = (pattern, access | _entries[index].Access);
        }
        else
        {
            _indexes.Add(text, _entries.Count);
            _entries.Add((pattern, access));
        }

        return null;
    }

    public void Clear()
    {
        _entries.Clear();
        _indexes.Clear();
        AllowsAll = false;
    }

    /// <summary>Returns whether the list has exactly this pattern, and the pattern grants the access.</summary>
    public bool Contains(ReadOnlySpan<byte> wanted, KeyAccess access)
    {
        foreach (var (pattern, granted) in _entries)
        {
            if ((granted & access) == access && wanted.SequenceEqual(pattern))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns whether a single pattern both matches the name and grants the access.</summary>
    /// <param name="isPattern">Whether the name is itself a pattern, which only an identical one matches.</param>
    public bool Allows(ReadOnlySpan<byte> name, KeyAccess access, MatchBudget budget, bool isPattern = false)
    {
        if (isPattern)
        {
            return budget.TryCharge(_entries.Count) && Contains(name, access);
        }

        foreach (var (pattern, granted) in _entries)
        {
            if (budget.TryCharge(1) && (granted & access) == access && Glob.IsMatch(pattern, name, budget))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns the ACL rules that recreate the list.</summary>
    /// <param name="marker"><c>~</c> for keys, <c>&amp;</c> for channels.</param>
    public string FormatRules(char marker) => string.Join(
        ' ', _entries.Select(entry => $"{FormatAccess(entry.Access)}{marker}{Encoding.UTF8.GetString(entry.Pattern)}"));

    private static string FormatAccess(KeyAccess access) => access switch
    {
        KeyAccess.Read => "%R",
        KeyAccess.Write => "%W",
        _ => "",
    };
}
