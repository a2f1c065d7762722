using System.Security.Cryptography;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Redis.Acl;

/// <summary>
/// Who may use the store, and for what. Once others see it, nobody changes it: a new one takes its place.
/// </summary>
/// <param name="id">Made with the user, so that a later one with the same name is another one.</param>
internal sealed class User(string name, ByteString id)
{
    /// <summary>Who gives no name.</summary>
    public const string DefaultName = "default";

    /// <summary>What is wrong with a rule that is none.</summary>
    public const string NoRule = "Syntax error";

    private const int HashLength = 2 * SHA256.HashSizeInBytes;

    private readonly List<string> _passwords = []; // Their hashes.
    private readonly List<AclSelector> _permissions = [new()]; // A request needs no more than one of them allows.

    public string Name => name;

    public ByteString Id => id;

    public bool IsOn { get; private set; }

    /// <summary>Whether any password will do.</summary>
    public bool HasNoPassword { get; private set; }

    /// <summary>
    /// Whether whoever gives no name and no password is this user, if it is <see cref="DefaultName"/>.
    /// </summary>
    public bool IsPasswordless => IsOn && HasNoPassword;

    /// <summary>Whether there is anything that the user may not do.</summary>
    public bool IsRestricted => !_permissions[0].AreUnlimited;

    /// <summary>Whether there is no key that the user may not read.</summary>
    public bool CanReadAllKeys => _permissions.Exists(static permissions => permissions.CanReadAllKeys);

    public IReadOnlyList<AclSelector> Permissions => _permissions;

    public IReadOnlyList<string> Passwords => _passwords;

    public string[] Flags =>
        [IsOn ? "on" : "off", .. HasNoPassword ? ["nopass"] : Array.Empty<string>(), "sanitize-payload"];

    /// <summary>Rules that make the same of a new user.</summary>
    public override string ToString() => string.Join(' ',
    [
        .. Flags, .. _passwords.Select(static hash => $"#{hash}"), $"{_permissions[0]}",
        .. _permissions.Skip(1).Select(static more => $"({more})"),
    ]);

    /// <summary>Puts the parts of a rule together that stands in parentheses.</summary>
    public static IEnumerable<string> Join(IEnumerable<string> rules)
    {
        var open = new List<string>();
        foreach (var rule in rules)
        {
            open.Add(rule);
            if (!open[0].StartsWith('(') || rule.EndsWith(')'))
            {
                yield return string.Join(' ', open);
                open.Clear();
            }
        }

        CommandException.ThrowIf(
            open.Count > 0, $"ERR Unmatched parenthesis in acl selector starting at '{open.FirstOrDefault()}'.");
    }

    /// <summary>Changes the user by a rule.</summary>
    /// <returns>What is wrong with it; null when it is one.</returns>
    public string? Apply(string rule)
    {
        switch (rule.ToLowerInvariant())
        {
            case "on" or "off":
                IsOn = rule.Length == 2;
                return null;
            case "nopass" or "resetpass":
                _passwords.Clear();
                HasNoPassword = rule[0] is 'n' or 'N';
                return null;
            case "sanitize-payload" or "skip-sanitize-payload": // RESTORE always looks at what it gets.
                return null;
            case "clearselectors":
                _permissions.RemoveRange(1, _permissions.Count - 1);
                return null;
            case "reset":
                IsOn = false;
                HasNoPassword = false;
                _passwords.Clear();
                _permissions.Clear();
                _permissions.Add(new());
                return null;
            case ['>', ..]:
                return AddPassword(HashOf(Encoding.UTF8.GetBytes(rule[1..])));
            case ['#', ..]:
                return AddPassword(rule[1..]);
            case ['<', ..] or ['!', ..]:
                return _passwords.Remove(rule[0] == '<' ? HashOf(Encoding.UTF8.GetBytes(rule[1..])) : rule[1..]) ? null
                    : "The password you are trying to remove from the user does not exist";
            case ['(', .. var rules, ')']:
                _permissions.Add(new());
                return rules.Contains(')', StringComparison.Ordinal) ? NoRule // Or nobody knows where it ends.
                    : rule[1..^1].Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(_permissions[^1].Apply)
                        .FirstOrDefault(static fault => fault is not null);
            default:
                return _permissions[0].Apply(rule);
        }
    }

    /// <summary>Whether somebody with a password is this user, if that is on.</summary>
    public bool IsShown(ReadOnlySpan<byte> password)
    {
        var hash = Encoding.ASCII.GetBytes(HashOf(password));
        var isFound = HasNoPassword;
        foreach (var own in _passwords)
        {
            isFound |= CryptographicOperations.FixedTimeEquals(hash, Encoding.ASCII.GetBytes(own));
        }

        return isFound && IsOn;
    }

    /// <summary>Why the user may not have a command; null when it may.</summary>
    public AclDenial? Check(Command command, Arguments request)
    {
        if (!IsRestricted)
        {
            return null;
        }

        var denials = _permissions.Select(permissions => permissions.Deny(command, request)).ToList();
        return denials.Contains(null) ? null : denials.MaxBy(static denial => denial!.Reason);
    }

    /// <summary>Whether the user may hear a channel, or all that a pattern matches.</summary>
    public bool MayHear(ReadOnlyMemory<byte> name, bool isPattern) =>
        _permissions.Exists(permissions => permissions.AllowChannel(name.Span, isPattern));

    private static string HashOf(ReadOnlySpan<byte> password) => Convert.ToHexStringLower(SHA256.HashData(password));

    private string? AddPassword(string hash)
    {
        if (hash.Length != HashLength || !hash.All(char.IsAsciiHexDigitLower))
        {
            return "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
        }

        if (!_passwords.Contains(hash))
        {
            _passwords.Add(hash);
        }

        HasNoPassword = false;
        return null;
    }
}
