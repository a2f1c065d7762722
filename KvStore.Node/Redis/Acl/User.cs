using System.Security.Cryptography;
using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// An ACL user. An instance is modified only while it is being built; once other threads can see it, a change replaces
/// it with a new instance.
/// </summary>
/// <param name="id">Assigned at creation, to distinguish the user from a later one with the same name.</param>
internal sealed class User(string name, ByteString id)
{
    /// <summary>The user that a client authenticates as when it supplies no user name.</summary>
    public const string DefaultName = "default";

    private const int HashLength = 2 * SHA256.HashSizeInBytes;
    private const int StepsPerRule = 10; // A rule can be compared with all earlier ones.

    private readonly OrderedDictionary<string, bool> _passwordHashes = []; // A set, so the values mean nothing.
    private readonly List<AclSelector> _selectors = [new()];

    public string Name => name;

    public ByteString Id => id;

    public bool IsEnabled { get; private set; }

    /// <summary>Whether the user has the <c>nopass</c> flag, so that any password is accepted.</summary>
    public bool HasNoPassword { get; private set; }

    /// <summary>
    /// Whether the user is enabled and needs no password. New clients start as the default user if it is passwordless.
    /// </summary>
    public bool IsPasswordless => IsEnabled && HasNoPassword;

    /// <summary>Whether the user's requests need to be checked, because the root selector denies something.</summary>
    public bool IsRestricted => !_selectors[0].IsUnrestricted;

    /// <summary>Whether a client can tell this user from the operator, by its name or its permissions.</summary>
    public bool DiffersFromOperator => IsRestricted || Name != DefaultName;

    /// <summary>The selectors, starting with the root selector. A request is allowed if any one allows it.</summary>
    public IReadOnlyList<AclSelector> Selectors => _selectors;

    /// <summary>The SHA-256 hashes of the passwords, in lower-case hexadecimal.</summary>
    public IReadOnlyList<string> PasswordHashes => _passwordHashes.Keys;

    /// <summary>The flags, as <c>ACL GETUSER</c> reports them.</summary>
    public string[] Flags => HasNoPassword ? [State, "nopass", "sanitize-payload"] : [State, "sanitize-payload"];

    /// <summary>A short text that identifies the user, and changes with its rules. Only for a finished user.</summary>
    public string Fingerprint =>
        field ??= Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes($"{name} {id.ToBase64()} {this}")));

    private string State => IsEnabled ? "on" : "off";

    /// <summary>Joins the words of each parenthesized selector into one rule, and passes other rules through.</summary>
    /// <exception cref="CommandException">A parenthesis is not closed.</exception>
    public static IEnumerable<string> MergeSelectorRules(IEnumerable<string> words)
    {
        var pending = new List<string>();
        foreach (var word in words)
        {
            pending.Add(word);
            if (!pending[0].StartsWith('(') || word.EndsWith(')'))
            {
                yield return string.Join(' ', pending);
                pending.Clear();
            }
        }

        if (pending.Count > 0)
        {
            throw new CommandException(
                $"ERR Unmatched parenthesis in acl selector starting at '{Command.Truncate(pending[0])}'.");
        }
    }

    /// <summary>Returns rules that recreate this user when applied to a new one. Users are stored this way.</summary>
    public override string ToString() => string.Join(
        ' ',
        [
            .. Flags,
            .. PasswordHashes.Select(static hash => $"#{hash}"),
            _selectors[0].ToString(),
            .. _selectors.Skip(1).Select(static selector => $"({selector})"),
        ]);

    /// <summary>Applies one rule of <c>ACL SETUSER</c>.</summary>
    /// <param name="txn">The transaction that is charged for the work, if any.</param>
    /// <returns>The error message, or null on success.</returns>
    public string? Apply(string rule, CommandTable commands, Transaction? txn = null)
    {
        txn?.Budget.Steps += StepsPerRule;
        var lowerCaseRule = rule.ToLowerInvariant();
        switch (lowerCaseRule)
        {
            case "on" or "off":
                IsEnabled = lowerCaseRule == "on";
                return null;
            case "nopass" or "resetpass":
                _passwordHashes.Clear();
                HasNoPassword = lowerCaseRule == "nopass";
                return null;
            case "sanitize-payload" or "skip-sanitize-payload": // RESTORE always validates its payload.
                return null;
            case "clearselectors":
                _selectors.RemoveRange(1, _selectors.Count - 1);
                return null;
            case "reset":
                Reset();
                return null;
            case ['>', ..]:
                return AddPassword(HashPassword(Encoding.UTF8.GetBytes(rule[1..])));
            case ['#', ..]:
                return AddPassword(rule[1..]);
            case ['<', ..]:
                return RemovePassword(HashPassword(Encoding.UTF8.GetBytes(rule[1..])));
            case ['!', ..]:
                return RemovePassword(rule[1..]);
            case ['(', .., ')']:
                return AddSelector(rule[1..^1], commands, txn);
            default:
                return _selectors[0].Apply(rule, commands);
        }
    }

    /// <summary>Returns whether a password is one of the user's own. It is not meant to check a login.</summary>
    public bool HasPassword(string password) =>
        _passwordHashes.ContainsKey(HashPassword(Encoding.UTF8.GetBytes(password)));

    /// <summary>Returns whether the user is enabled and accepts the password. Compares in constant time.</summary>
    public bool AcceptsPassword(ReadOnlySpan<byte> password)
    {
        var hash = Encoding.ASCII.GetBytes(HashPassword(password));
        var isMatch = HasNoPassword;
        foreach (var storedHash in PasswordHashes)
        {
            isMatch |= CryptographicOperations.FixedTimeEquals(hash, Encoding.ASCII.GetBytes(storedHash));
        }

        return isMatch && IsEnabled;
    }

    /// <summary>Returns why the user may not execute a request, or null if the request is allowed.</summary>
    /// <param name="txn">
    /// The transaction that is charged for matching the request's names. Without one, a key or a channel is denied if
    /// the matching exceeds its limit.
    /// </param>
    public AclDenial? Check(Command command, Arguments request, Transaction? txn = null)
    {
        if (!IsRestricted)
        {
            return null;
        }

        var budget = txn is null ? MatchBudget.ForNames(request.Count) : new MatchBudget(txn);
        var denials = _selectors.Select(selector => selector.Check(command, request, budget)).ToList();
        return denials.Contains(null) ? null : denials.MaxBy(static denial => denial!.Reason);
    }

    /// <summary>Returns whether a single selector both allows a request and grants read access to every key.</summary>
    /// <param name="txn">The transaction that is charged for matching the request's names.</param>
    public bool CanReadAllKeys(Command command, Arguments request, Transaction txn)
    {
        if (!IsRestricted)
        {
            return true;
        }

        var budget = new MatchBudget(txn);
        return _selectors.Exists(
            selector => selector.CanReadAllKeys && selector.Check(command, request, budget) is null);
    }

    /// <summary>Returns whether a request has an access to every key that starts with a prefix.</summary>
    public bool CanAccessPrefix(
        Command command, Arguments request, ReadOnlyMemory<byte> prefix, KeyAccess access, Transaction txn) =>
        !IsRestricted
        || FindSelectors(command, request, txn)
            .Exists(selector => selector.Keys.AllowsPrefix(prefix.Span, access, new MatchBudget(txn)));

    /// <summary>Returns a test of whether a request may read a key that it does not name.</summary>
    public Func<ReadOnlyMemory<byte>, bool> CreateKeyFilter(Command command, Arguments request, Transaction txn)
    {
        var selectors = FindSelectors(command, request, txn);
        return key =>
            selectors.Exists(selector => selector.Keys.Allows(key.Span, KeyAccess.Read, new MatchBudget(txn)));
    }

    /// <summary>Returns whether the user may subscribe to a channel or a pattern.</summary>
    public bool CanSubscribe(ReadOnlyMemory<byte> name, bool isPattern)
    {
        var budget = MatchBudget.ForNames(1);
        return _selectors.Exists(selector => selector.AllowsChannel(name.Span, isPattern, budget));
    }

    private static string HashPassword(ReadOnlySpan<byte> password) =>
        Convert.ToHexStringLower(SHA256.HashData(password));

    private void Reset()
    {
        IsEnabled = false;
        HasNoPassword = false;
        _passwordHashes.Clear();
        _selectors.Clear();
        _selectors.Add(new AclSelector());
    }

    private string? AddPassword(string hash)
    {
        if (hash.Length != HashLength || !hash.All(char.IsAsciiHexDigitLower))
        {
            return "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
        }

        _passwordHashes.TryAdd(hash, true);
        HasNoPassword = false;
        return null;
    }

    private string? RemovePassword(string hash) =>
        _passwordHashes.Remove(hash) ? null : "The password you are trying to remove from the user does not exist";

    private string? AddSelector(string rules, CommandTable commands, Transaction? txn)
    {
        var selector = new AclSelector();
        _selectors.Add(selector);

        // An inner closing parenthesis would make the end of the selector ambiguous in the stored form.
        if (rules.Contains(')', StringComparison.Ordinal))
        {
            return AclSelector.SyntaxError;
        }

        foreach (var rule in rules.Split(' ', StringSplitOptions.RemoveEmptyEntries))
        {
            txn?.Budget.Steps += StepsPerRule;
            if (selector.Apply(rule, commands) is { } error)
            {
                return error;
            }
        }

        return null;
    }

    private List<AclSelector> FindSelectors(Command command, Arguments request, Transaction txn)
    {
        var budget = new MatchBudget(txn);
        return _selectors.FindAll(selector => selector.Check(command, request, budget) is null);
    }
}
