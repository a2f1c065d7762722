namespace KvStore.Analysis.Common;

/// <summary>The values of a command's options.</summary>
public interface IToolSettings
{
    /// <summary>Returns one line that names an invalid option, or null if all are valid.</summary>
    string? FindError();
}
