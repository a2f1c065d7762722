using System.Text.RegularExpressions;
using KvStore.Client;

namespace KvStore.Transport;

/// <summary>
/// Translates a server's arguments, which can also be those of <c>redis-server</c>, to <c>--NAME=value</c>. The host
/// would accept any name, so a mistyped <c>--requirepass</c> would leave the store without a password.
/// </summary>
public static partial class SettingArguments
{
    /// <summary>The key that lists the arguments of Redis which KvStore does not need.</summary>
    internal const string IgnoredKey = "IgnoredArguments";

    /// <summary>Returns whether a first argument is the command of an image that KvStore's stands in for.</summary>
    public static bool IsRedisServer(string argument) =>
        Path.GetFileName(argument) is "redis-server" or "valkey-server" or "redis-stack-server";

    /// <summary>Returns the arguments for the host's builder.</summary>
    /// <exception cref="SettingsException">An argument is unknown, has no value, or cannot be honored.</exception>
    public static string[] Translate(string[] args, Servers server)
    {
        // Settings are read once. A watcher of the files would also be told of every write below the directory.
        List<string> translated = ["--hostBuilder:reloadConfigOnChange=false"];
        List<string> errors = [];
        List<string> ignored = [];
        for (var i = args is [var first, ..] && IsRedisServer(first) ? 1 : 0; i < args.Length; i++)
        {
            var match = Argument().Match(args[i]);
            if (!match.Success)
            {
                // The text is not repeated, because it may be the rest of a password.
                errors.Add(args[i].EndsWith(".conf", StringComparison.Ordinal)
                    ? $"KvStore reads no {args[i]}. Write the lines that matter as arguments, as in --requirepass "
                        + "PASSWORD --maxmemory 64mb."
                    : $"Argument {i + 1} is not one setting. Write each as its own --NAME=value.");
                continue;
            }

            var name = match.Groups["name"].Value;
            var value = match.Groups["value"].Success ? match.Groups["value"].Value : TakeWord(_ => true);
            var key = FindKey(name);
            if (FurtherArgument().IsMatch(value ?? ""))
            {
                errors.Add(
                    $"The value of --{name} has further arguments in it. Write each as its own --NAME=value, or set "
                    + "the value as a variable if it is meant so.");
            }
            else if (key is null)
            {
                var isHarmless = RedisArguments.IsHarmless(name, value);
                while (TakeWord(word => !isHarmless || FurtherValue().IsMatch(word)) is not null)
                {
                    // Redis takes several values for some names, as in --save 60 1.
                }

                (isHarmless ? ignored : errors).Add(isHarmless ? $"--{name}" : DescribeUnknown(name, server));
            }
            else if (Settings.Find(key) is { } setting && !setting.ReadBy.HasFlag(server))
            {
                errors.Add($"--{name} is not a setting of the {$"{server}".ToLowerInvariant()}, and would do nothing.");
            }
            else if (value is null || (IsBlank(value) && Settings.FindRedisArgument(name) is not null))
            {
                errors.Add($"--{name} has no value. If a variable was to provide it, that variable is empty.");
            }
            else
            {
                translated.Add($"--{key}={value}");
            }

            string? TakeWord(Predicate<string> isValue) =>
                i + 1 < args.Length && !args[i + 1].StartsWith("--", StringComparison.Ordinal) && isValue(args[i + 1])
                    ? args[++i]
                    : null;
        }

        return errors.Count > 0
            ? throw new SettingsException(errors)
            : [.. translated, $"--{IgnoredKey}={string.Join(',', ignored)}"];
    }

    /// <summary>Returns whether the host, the logging or the telemetry reads a configuration key.</summary>
    internal static bool IsHostKey(string key) => HostKey().IsMatch(key);

    private static bool IsBlank(string value) => value.Trim() is "" or "''" or "\"\"";

    private static string? FindKey(string name)
    {
        // The host drops these prefixes and understands the double underscore only in variables.
        var hostKey = HostPrefix().Replace(name, "").Replace("__", ":", StringComparison.Ordinal);
        var variable = name.Replace('-', '_');
        return Settings.FindRedisArgument(name)?.Name
            ?? (Settings.Find(variable) is not null ? variable : IsHostKey(hostKey) ? hostKey : null);
    }

    private static string DescribeUnknown(string name, Servers server)
    {
        var own = Settings.All.Where(setting => setting.ReadBy.HasFlag(server)).ToList();
        var names = own.Select(setting => setting.RedisArgument).OfType<string>()
            .Concat(own.SelectMany(setting => setting.Variables))
            .Append("urls");
        return RedisArguments.FindAdvice(name) is { } advice ? $"KvStore has no --{name}. {advice}"
            : Spelling.FindNearest(name, names) is { } nearest ? $"--{name} is not a setting. Did you mean --{nearest}?"
            : $"--{name} is not a setting. Remove it, or find its equivalent in docs/reference/settings.md.";
    }

    // As for the host, a name needs no prefix before =. As for Redis, a name, a space and its value can be one
    // argument. Words beyond those are refused, because they may be another setting.
    [GeneratedRegex(
        """
        ^(?!/[^= ]*\.conf$)
        (   (--|/)? (?<name>\w[\w.:-]*) = (?<value>.*)
          | (--|/) (?<name>\w[\w.:-]*)
          | -- (?<name>[\w-]+) [ ] ("(?<value>[^"]*)" | '(?<value>[^']*)' | (?<value>\S*([ ]\d+)*))
        )$
        """,
        RegexOptions.Singleline | RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Argument();

    [GeneratedRegex(@"^(\d+[kmg]?b?|[-:*]+)$")]
    private static partial Regex FurtherValue();

    [GeneratedRegex(@"\s--|(^|\s)[/-]?(requirepass|REDIS_PASSWORD(_FILE)?)[=\s]", RegexOptions.IgnoreCase)]
    private static partial Regex FurtherArgument();

    [GeneratedRegex("^(ASPNETCORE|DOTNET)_", RegexOptions.IgnoreCase)]
    private static partial Regex HostPrefix();

    [GeneratedRegex(
        "^((Logging|Kestrel|Services|HostBuilder):.+|OTEL_.+|urls|https?_ports|environment|contentRoot|applicationName"
        + "|shutdownTimeoutSeconds|ForwardedHeaders_Enabled|AllowedHosts)$",
        RegexOptions.IgnoreCase)]
    private static partial Regex HostKey();
}
