using System.CommandLine;

namespace KvStore.Analysis.Common;

/// <summary>Declares a command's options, and applies those that are given to the default settings.</summary>
/// <typeparam name="TSettings">An immutable record, whose new instance has the defaults.</typeparam>
public sealed class SettingsBinder<TSettings>
    where TSettings : IToolSettings, new()
{
    private readonly List<(Option Option, Func<TSettings, ParseResult, TSettings> Apply)> _options = [];

    /// <summary>Declares an option.</summary>
    /// <param name="usage">The option's name and any placeholder, such as <c>--writes COUNT</c>.</param>
    /// <param name="description">The option's text in the help.</param>
    /// <param name="apply">Returns the settings with the option's value.</param>
    public SettingsBinder<TSettings> Add<T>(string usage, string description, Func<TSettings, T, TSettings> apply)
    {
        var words = usage.Split(' ');
        var option = new Option<T>(words[0]) { Description = description, HelpName = words.ElementAtOrDefault(1) };
        _options.Add((option, (settings, result) => apply(settings, result.GetValue(option)!)));
        return this;
    }

    /// <summary>Adds the options to a command, and makes it call <paramref name="run"/> if they are valid.</summary>
    public void Attach(Command command, Func<TSettings, CancellationToken, Task<int>> run)
    {
        _options.ForEach(item => command.Options.Add(item.Option));
        command.SetAction((result, cancellationToken) => run(Bind(result), cancellationToken));
    }

    private TSettings Bind(ParseResult result)
    {
        var settings = new TSettings();
        foreach (var (_, apply) in _options.Where(item => result.GetResult(item.Option) is { Implicit: false }))
        {
            settings = apply(settings, result);
        }

        return settings.FindError() is { } error ? throw new AnalysisException(error) : settings;
    }
}
