using KvStore.Commands;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// An ACL selector: a set of commands, keys and channels that a user may use together. Of several rules that match a
/// command, the last one wins.
/// </summary>
internal sealed class AclSelector
{
    /// <summary>The error for a rule that cannot be parsed.</summary>
    public const string SyntaxError = "Syntax error";

    private const int OperationsPerRule = 16;

    private readonly List<CommandRule> _commandRules = [];
    private readonly HashSet<string> _commandRuleNames = []; // Also their commands, and those of removed rules.
    private readonly PatternList _keys = new();
    private readonly PatternList _channels = new();
    private bool _allowsByDefault; // Applies to the commands that no rule matches.

    /// <summary>Whether the selector allows every command, key and channel.</summary>
    public bool IsUnrestricted =>
        _allowsByDefault && _commandRules.Count == 0 && _keys.AllowsAll && _channels.AllowsAll;

    /// <summary>Whether the selector grants read access to every key.</summary>
    public bool CanReadAllKeys => _keys.Contains("*"u8, KeyAccess.Read);

    /// <summary>The key patterns.</summary>
    public PatternList Keys => _keys;

    /// <summary>The command rules, as <c>ACL GETUSER</c> reports them.</summary>
    public string CommandRules =>
        string.Join(' ', _commandRules.Select(rule => rule.ToString()).Prepend(_allowsByDefault ? "+@all" : "-@all"));

    /// <summary>The key patterns, as <c>ACL GETUSER</c> reports them.</summary>
    public string KeyRules => _keys.FormatRules('~');

    /// <summary>The channel patterns, as <c>ACL GETUSER</c> reports them.</summary>
    public string ChannelRules => _channels.FormatRules('&');

    /// <summary>Returns rules that recreate this selector when applied to an empty one.</summary>
    public override string ToString()
    {
        string[] rules = [KeyRules, _channels.AllowsAll ? "" : "resetchannels", ChannelRules, CommandRules];
        return string.Join(' ', rules.Where(static rule => rule.Length > 0));
    }

    /// <summary>Applies one rule of <c>ACL SETUSER</c>.</summary>
    /// <returns>The error message, or null on success.</returns>
    public string? Apply(string rule, CommandTable commands)
    {
        if (rule.Contains(' ', StringComparison.Ordinal))
        {
            return SyntaxError;
        }

        var lowerCaseRule = rule.ToLowerInvariant();
        switch (lowerCaseRule)
        {
            case "allcommands" or "+@all" or "nocommands" or "-@all":
                _commandRules.Clear();
                _allowsByDefault = lowerCaseRule is "allcommands" or "+@all";
                return null;
            case "resetkeys":
                _keys.Clear();
                return null;
            case "resetchannels":
                _channels.Clear();
                return null;
            case "alldbs": // Valkey lists it for a user that may use every database, as all users here may.
                return null;
            case "resetdbs" or ['d', 'b', '=', ..]:
                return "A user cannot be limited to some databases. To confine it to database 0, use -select -move "
                    + "-copy -swapdb -flushall";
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
            case ['+' or '-', ..]:
                return AddCommandRule(CommandRule.Parse(lowerCaseRule), commands);
            default:
                return SyntaxError;
        }
    }

    /// <summary>Returns why the selector denies a request, or null if it allows the request.</summary>
    public AclDenial? Check(Command command, Arguments request, MatchBudget budget) =>
        CheckCommand(command, request, budget)
        ?? CheckKeys(command, request, budget)
        ?? CheckChannels(command, request, budget);

    /// <summary>
    /// Returns whether the selector allows a channel. A subscription pattern is allowed only if it is literally one of
    /// the selector's patterns.
    /// </summary>
    public bool AllowsChannel(ReadOnlySpan<byte> name, bool isPattern, MatchBudget budget) =>
        _channels.AllowsAll || _channels.Allows(name, KeyAccess.ReadWrite, budget, isPattern);

    private string? AddCommandRule(CommandRule rule, CommandTable commands)
    {
        if (rule.Validate(commands) is { } error)
        {
            return error;
        }

        // There can be any number of rules for first arguments, so they are searched only if one may be superseded.
        if (!_commandRuleNames.Add(rule.Name))
        {
            _commandRules.RemoveAll(rule.Supersedes);
        }

        _commandRuleNames.Add(rule.Name.Split('|')[0]);
        _commandRules.Add(rule);
        return null;
    }

    private AclDenial? CheckCommand(Command command, Arguments request, MatchBudget budget)
    {
        var isAllowed = budget.TryCharge(OperationsPerRule * (1L + _commandRules.Count))
            && (_commandRules.FindLast(rule => rule.Matches(command, request))?.IsAllowed ?? _allowsByDefault);
        if (isAllowed || command.Has(CommandFlags.NoAuth))
        {
            return null;
        }

        var subcommand = command.FindSubcommand(request);
        var fullName = subcommand is null ? command.Name : $"{command.Name}|{subcommand.Name}";
        return new AclDenial(DenialReason.Command, fullName);
    }

    private AclDenial? CheckKeys(Command command, Arguments request, MatchBudget budget)
    {
        if (_keys.AllowsAll)
        {
            return null;
        }

        foreach (var (key, access) in command.Keys.GetKeysWithAccess(request))
        {
            if (!_keys.Allows(key.Span, access, budget))
            {
                return new AclDenial(DenialReason.Key, Arguments.DecodeExcerpt(key.Span));
            }
        }

        return null;
    }

    private AclDenial? CheckChannels(Command command, Arguments request, MatchBudget budget)
    {
        var channelCount = command.Channels switch
        {
            ChannelArguments.None => 0,
            ChannelArguments.First => 1,
            _ => request.Count - 1,
        };
        for (var i = 1; i <= channelCount; i++)
        {
            if (!AllowsChannel(request[i].Span, isPattern: command.Channels == ChannelArguments.Patterns, budget))
            {
                return new AclDenial(DenialReason.Channel, request.GetExcerpt(i));
            }
        }

        return null;
    }
}
