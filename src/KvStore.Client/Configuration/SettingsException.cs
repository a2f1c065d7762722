namespace KvStore.Client;

/// <summary>Settings are missing or invalid. The message has one line for each.</summary>
/// <param name="errors">For each setting, a sentence with its name, its value and what is expected.</param>
public sealed class SettingsException(IReadOnlyList<string> errors)
    : Exception(string.Join(Environment.NewLine, errors))
{
    /// <summary>The lines of the message.</summary>
    public IReadOnlyList<string> Errors => errors;
}
