using System.Text.RegularExpressions;
using KvStore.Client;

namespace KvStore.Transport;

/// <summary>
/// Looks at the variables, and the keys of <c>appsettings.json</c>, that are no settings but may have been meant as
/// such. Other programs share the environment, so only one that would leave the store less safe stops the start.
/// </summary>
public static partial class ForeignVariables
{
    private const int MinMistypedLength = 8; // Shorter names, such as NODE_IP, resemble a setting by chance.
    private const int MaxSecretTypos = 2;

    /// <summary>Logs the arguments and variables that look like settings, but have no effect.</summary>
    public static void ReportIgnoredSettings(this WebApplication app)
    {
        var arguments = app.Configuration[SettingArguments.IgnoredKey]!.Split(',').Where(name => name != "");
        var variables =
            from variable in ListUnknown(app.Configuration)
            let meant = Settings.All.FirstOrDefault(setting => Resembles(variable.Key, setting.Name))
            where meant is not null || ImageVariable().IsMatch(variable.Key)
            select meant is null ? variable.Key : $"{variable.Key} (did you mean {meant.Name}?)";
        if (string.Join(", ", arguments.Concat(variables)) is [_, ..] names)
        {
            LogIgnored(app.Logger, names);
        }
    }

    /// <summary>Gives each setting the value of a key such as <c>AllowFlush</c> or <c>maxmemory-policy</c>.</summary>
    /// <remarks>A variable in capitals, such as <c>MAX_MEMORY</c>, is more likely to be another program's.</remarks>
    internal static void AdoptJsonSpellings(IConfiguration configuration)
    {
        foreach (var (key, value) in ListUnknown(configuration).Where(pair => JsonKey().IsMatch(pair.Key)).ToList())
        {
            var variables = Settings.All.SelectMany(setting => setting.Variables);
            if (variables.FirstOrDefault(name => Spelling.HasSameLetters(key, name)) is { } variable)
            {
                configuration[variable] = configuration[variable] is [_, ..] given ? given : value;
                configuration[key] = "";
            }
        }
    }

    /// <summary>Records an error for each variable that asks for something that would silently be missing.</summary>
    internal static void Validate(IConfiguration configuration, SettingsReader settings, Servers server)
    {
        var password = settings.GetString("REDIS_PASSWORD");
        var hasSecret = (settings.GetString("CLUSTER_SECRET") ?? settings.GetString("CLUSTER_SECRET_FILE")) is not null;
        foreach (var (name, value) in ListUnknown(configuration))
        {
            if (password is null && (PasswordVariable().IsMatch(name) || IsMistyped(name, "REDIS_PASSWORD")))
            {
                settings.AddError(
                    $"{name} is not a setting, so there would be no password. Set REDIS_PASSWORD or "
                    + $"REDIS_PASSWORD{Setting.FileSuffix}, or unset {name}.");
            }
            else if (!hasSecret && IsMistyped(name, "CLUSTER_SECRET"))
            {
                settings.AddError($"{name} is not a setting. Did you mean CLUSTER_SECRET or CLUSTER_SECRET_FILE?");
            }
            else if (name.Split(':') is [var list, "0"] && Settings.Find(list) is not null)
            {
                settings.AddError($"{list} is an array, but must be one string, with commas between any items.");
            }
            else if (server == Servers.Node && FindAdvice(name, value!, settings) is { } advice)
            {
                settings.AddError($"{name} is not a setting of KvStore, so unset it. {advice}");
            }
        }

        // An empty password is usually an unset ${REDIS_PASSWORD}. But the AppHost and our Compose file, which set
        // NODE_ID, pass one to say that there is none.
        var isSingle = server == Servers.Node && settings.GetString("NODE_ID") is null;
        var empty = Settings.Find("REDIS_PASSWORD")!.Variables.FirstOrDefault(name => configuration[name] is "");
        if (isSingle && password is null && empty is not null)
        {
            settings.AddError($"{empty} is empty. Give it a value, or unset it to run without a password.");
        }

        // Kubernetes leaves $(NAME) as it is if there is no such variable, and only a shell expands the other forms.
        foreach (var secret in Settings.All.Where(setting => setting.IsSecret && setting.ReadBy.HasFlag(server)))
        {
            if (Reference().IsMatch(settings.GetString(secret.Name) ?? ""))
            {
                settings.AddError(secret.Name, "the secret itself, and not a variable that nothing has expanded");
            }
        }
    }

    private static IEnumerable<KeyValuePair<string, string?>> ListUnknown(IConfiguration configuration) => configuration
        .AsEnumerable()
        .Where(pair => !string.IsNullOrWhiteSpace(pair.Value))
        .Where(pair => Settings.Find(pair.Key) is null && !SettingArguments.IsHostKey(pair.Key))
        .OrderBy(pair => pair.Key, StringComparer.Ordinal);

    // These are the variables of Bitnami's images, and of Redis Stack's.
    private static string? FindAdvice(string name, string value, SettingsReader settings)
    {
        var isOn = ValueParser.ParseSwitch(value) == true;
        return ImageVariable().Match(name).Groups["rest"].Value.ToUpperInvariant() switch
        {
            "ARGS" or "EXTRA_FLAGS" => "Move its value to the arguments, which is `command:` in a Compose file.",
            "DISABLE_COMMANDS" => RedisArguments.CommandsAdvice,
            "ACLFILE" => RedisArguments.UsersAdvice,
            "TLS_ENABLED" when isOn && settings.GetString("TLS_CERT_FILE") is null => RedisArguments.TlsAdvice,
            "REPLICATION_MODE" when value is not ("master" or "primary") => RedisArguments.ReplicationAdvice,
            "NODES" => RedisArguments.FindAdvice("cluster"),
            _ when name.Equals("ALLOW_EMPTY_PASSWORD", StringComparison.OrdinalIgnoreCase)
                && settings.GetString("REDIS_PASSWORD") is null
                && (!isOn || settings.GetString(ProtectedMode.Setting) is null) =>
                $"Set REDIS_PASSWORD, or {ProtectedMode.Setting}=false if everyone who can reach the node is trusted.",
            _ => null,
        };
    }

    private static bool IsMistyped(string name, string secret) => Spelling.CountTypos(name, secret) <= MaxSecretTypos
        || Spelling.CountTypos(name, secret + Setting.FileSuffix) <= MaxSecretTypos;

    private static bool Resembles(string name, string setting) => name.Length >= MinMistypedLength
        && char.ToUpperInvariant(name[0]) == setting[0]
        && (Spelling.CountTypos(name, setting) <= 1 || Spelling.HasSameLetters(name, Unit().Replace(setting, "")));

    [LoggerMessage(
        109, LogLevel.Warning, "These have no effect on KvStore: {Names}. See docs/reference/settings.md for what has")]
    private static partial void LogIgnored(ILogger logger, string names);

    [GeneratedRegex("^[^:]*[a-z][^:]*$")]
    private static partial Regex JsonKey();

    [GeneratedRegex("^(REDIS|VALKEY)_(?<rest>.+)", RegexOptions.IgnoreCase)]
    private static partial Regex ImageVariable();

    [GeneratedRegex(
        @"^(REDIS|VALKEY|KVSTORE)[_:.-](\w+[_:]|REDIS)?((REQUIRE_?)?PASS(WORD|WD)?|PWD|PW|AUTH)(_FILE)?$",
        RegexOptions.IgnoreCase)]
    private static partial Regex PasswordVariable();

    [GeneratedRegex(@"^\$(\{.+\}|\(.+\)|[A-Z_]*(PASS|SECRET|TOKEN|AUTH)[A-Z_]*)$")]
    private static partial Regex Reference();

    [GeneratedRegex("_(MS|SECONDS|HOURS|MB)$")]
    private static partial Regex Unit();
}
