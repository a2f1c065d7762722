using KvStore.Node.Redis.Metadata;
using KvStore.Resp;

namespace KvStore.Node.Redis.Acl;

/// <summary>What a user may not use; a later one says more.</summary>
internal enum DenialReason
{
    Command,
    Key,
    Channel,
}

/// <summary>Why a user may not do something.</summary>
/// <param name="Subject">The command, the key or the channel.</param>
internal sealed record AclDenial(DenialReason Reason, string Subject)
{
    /// <summary>The same in small letters.</summary>
    public string ReasonName => $"{Reason}".ToLowerInvariant();

    /// <summary>What the user is told: not which key it was.</summary>
    public string TextFor(User user) =>
        Reason == DenialReason.Command ? Describe(user) : $"No permissions to access a {ReasonName}";

    /// <summary>What others are told.</summary>
    public string Describe(User user) => $"User {user.Name} has no permissions to "
        + (Reason == DenialReason.Command ? $"run the '{Subject}' command" : $"access the '{Subject}' {ReasonName}");
}

/// <summary>
/// Commands, keys and channels that a user may use together. They are written as rules, of which the last one counts.
/// </summary>
internal sealed class AclSelector
{
    private readonly List<CommandRule> _commands = [];
    private readonly PatternList _keys = new();
    private readonly PatternList _channels = new();
    private bool _allowsOthers; // The commands that no rule is about.

    /// <summary>Whether nothing is left out.</summary>
    public bool AreUnlimited => _allowsOthers && _commands.Count == 0 && _keys.AreAll && _channels.AreAll;

    /// <summary>Whether there is no key that they do not allow to read.</summary>
    public bool CanReadAllKeys => _keys.Contain("*"u8, KeyAccess.Read);

    /// <summary>The rules for commands; likewise those below.</summary>
    public string Commands =>
        $"{(_allowsOthers ? '+' : '-')}@all{string.Concat(_commands.Select(static rule => $" {rule}"))}";

    public string Keys => _keys.Describe('~');

    public string Channels => _channels.Describe('&');

    /// <summary>Rules that make the same out of nothing.</summary>
    public override string ToString() => string.Join(
        ' ',
        ((string[])[Keys, _channels.AreAll ? "" : "resetchannels", Channels, Commands])
            .Where(static part => part.Length > 0));

    /// <summary>Changes them by a rule.</summary>
    /// <returns>What is wrong with it; null when it is one.</returns>
    public string? Apply(string rule)
    {
        switch (rule.ToLowerInvariant())
        {
            case var text when text.Contains(' ', StringComparison.Ordinal):
                return User.NoRule;
            case "allcommands" or "+@all" or "nocommands" or "-@all":
                _commands.Clear();
                _allowsOthers = rule[0] is '+' or 'a' or 'A';
                return null;
            case "resetkeys":
                _keys.Clear();
                return null;
            case "resetchannels":
                _channels.Clear();
                return null;
            case "allkeys":
                return _keys.Add("*");
            case "allchannels":
                return _channels.Add("*");
            case ['~', ..]:
                return _keys.Add(rule[1..]);
            case ['%', 'r', '~', ..]:
                return _keys.Add(rule[3..], KeyAccess.Read);
            case ['%', 'w', '~', ..]:
                return _keys.Add(rule[3..], KeyAccess.Write);
            case ['%', 'r', 'w', '~', ..] or ['%', 'w', 'r', '~', ..]:
                return _keys.Add(rule[4..]);
            case ['&', ..]:
                return _channels.Add(rule[1..]);
            case ['+' or '-', ..] command when CommandRule.Parse(command, out var fault) is var parsed:
                _commands.RemoveAll(older => parsed?.Replaces(older) == true);
                _commands.AddRange(parsed is null ? [] : [parsed]);
                return fault;
            default:
                return User.NoRule;
        }
    }

    /// <summary>Why a request goes beyond them; null when it does not.</summary>
    public AclDenial? Deny(Command command, Arguments request)
    {
        var isAllowed = _commands.FindLast(rule => rule.IsAbout(command, request))?.IsAllowed ?? _allowsOthers;
        if (!isAllowed && !command.IsForStrangers)
        {
            return new AclDenial(DenialReason.Command, CommandRule.NameOf(command, request));
        }

        foreach (var (key, access) in _keys.AreAll ? [] : KeyAccesses.Of(command, request))
        {
            if (!_keys.Allow(key.Span, access))
            {
                return new AclDenial(DenialReason.Key, Encoding.UTF8.GetString(key.Span));
            }
        }

        foreach (var channel in command.Name is "publish" or "spublish" ? request.Rest.Take(1)
            : command.Name is "subscribe" or "ssubscribe" or "psubscribe" ? request.Rest : [])
        {
            if (!AllowChannel(channel.Span, isPattern: command.Name == "psubscribe"))
            {
                return new AclDenial(DenialReason.Channel, Encoding.UTF8.GetString(channel.Span));
            }
        }

        return null;
    }

    /// <summary>Whether a channel may be heard. A pattern may if it stands among the rules itself.</summary>
    public bool AllowChannel(ReadOnlySpan<byte> name, bool isPattern) =>
        _channels.AreAll
        || (isPattern ? _channels.Contain(name, KeyAccess.ReadWrite) : _channels.Allow(name, KeyAccess.ReadWrite));
}

/// <summary>Patterns of names, and what may be done with those that match one.</summary>
internal sealed class PatternList
{
    private readonly List<(byte[] Pattern, KeyAccess Access)> _patterns = [];

    /// <summary>Whether that is everything, with all names.</summary>
    public bool AreAll { get; private set; }

    /// <returns>What is wrong with it; null for nothing.</returns>
    public string? Add(string text, KeyAccess access = KeyAccess.ReadWrite)
    {
        var pattern = Encoding.UTF8.GetBytes(text);
        var isAll = text == "*" && access == KeyAccess.ReadWrite;
        if (AreAll && !isAll)
        {
            return "What stands before it allows all names already: begin with 'resetkeys' or 'resetchannels'";
        }

        var same = _patterns.FindIndex(own => own.Pattern.AsSpan().SequenceEqual(pattern));
        if (isAll)
        {
            Clear();
            AreAll = true;
        }
        else if (same >= 0)
        {
            _patterns[same] = (pattern, access | _patterns[same].Access);
            return null;
        }

        _patterns.Add((pattern, access));
        return null;
    }

    public void Clear()
    {
        _patterns.Clear();
        AreAll = false;
    }

    /// <summary>Whether one of them allows so much.</summary>
    public bool Allow(ReadOnlySpan<byte> name, KeyAccess access)
    {
        foreach (var (pattern, own) in _patterns)
        {
            if ((own & access) == access && Glob.IsMatch(pattern, name))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Whether a pattern is one of them, and allows so much.</summary>
    public bool Contain(ReadOnlySpan<byte> pattern, KeyAccess access)
    {
        foreach (var (own, ownAccess) in _patterns)
        {
            if ((ownAccess & access) == access && pattern.SequenceEqual(own))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>The rules that make them.</summary>
    public string Describe(char sign) => string.Join(' ', _patterns.Select(own =>
        $"{own.Access switch { KeyAccess.Read => "%R", KeyAccess.Write => "%W", _ => "" }}{sign}{Encoding.UTF8.GetString(own.Pattern)}"));
}
