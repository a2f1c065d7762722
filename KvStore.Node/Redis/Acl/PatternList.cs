using KvStore.Commands;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>The key or channel patterns of an ACL selector, each with the access that it grants.</summary>
internal sealed class PatternList
{
    private readonly OrderedDictionary<string, (byte[] Pattern, KeyAccess Access)> _entries = []; // By text.

    /// <summary>Whether the list grants full access to every name.</summary>
    public bool AllowsAll { get; private set; }

    /// <summary>Adds a pattern, or extends the access of an identical one.</summary>
    /// <returns>The error message, or null on success.</returns>
    public string? Add(string text, KeyAccess access = KeyAccess.ReadWrite)
    {
        if (text == "*" && access == KeyAccess.ReadWrite)
        {
            Clear();
            AllowsAll = true;
        }
        else if (AllowsAll)
        {
            return "An earlier rule already allows all names. Start with 'resetkeys' or 'resetchannels'";
        }

        _entries.TryGetValue(text, out var earlier);
        _entries[text] = (Encoding.UTF8.GetBytes(text), access | earlier.Access);
        return null;
    }

    public void Clear()
    {
        _entries.Clear();
        AllowsAll = false;
    }

    /// <summary>Returns whether the list has exactly this pattern, and the pattern grants the access.</summary>
    public bool Contains(ReadOnlySpan<byte> wanted, KeyAccess access)
    {
        foreach (var (pattern, granted) in _entries.Values)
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

        foreach (var (pattern, granted) in _entries.Values)
        {
            if (budget.TryCharge(1) && (granted & access) == access && Glob.IsMatch(pattern, name, budget))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns whether a single pattern grants the access to every name that starts with a prefix.</summary>
    public bool AllowsPrefix(ReadOnlySpan<byte> prefix, KeyAccess access, MatchBudget budget)
    {
        foreach (var (pattern, granted) in _entries.Values)
        {
            // A final star matches whatever follows, unless it is escaped or in a class.
            var isOpen = pattern is [.., (byte)'*'] and not [.., (byte)'\\', _] && !pattern.Contains((byte)'[');
            if (isOpen && (granted & access) == access && Glob.IsMatch(pattern, prefix, budget))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns the ACL rules that recreate the list.</summary>
    /// <param name="marker"><c>~</c> for keys, <c>&amp;</c> for channels.</param>
    public string FormatRules(char marker) => string.Join(
        ' ', _entries.Select(entry => $"{FormatAccess(entry.Value.Access)}{marker}{entry.Key}"));

    private static string FormatAccess(KeyAccess access) => access switch
    {
        KeyAccess.Read => "%R",
        KeyAccess.Write => "%W",
        _ => "",
    };
}
