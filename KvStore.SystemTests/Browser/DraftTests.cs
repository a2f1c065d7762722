using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace KvStore.SystemTests.Browser;

/// <summary>Tests that the Data view loses neither what the user has typed, nor another client's write.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class DraftTests : BrowserTest
{
    [Fact]
    public async Task A_draft_stays_while_the_user_looks_elsewhere()
    {
        var page = await EditAsync();

        await ActivateAsync(page, "city");
        await ActivateAsync(page, "Set TTL");
        await Expect(GetTextbox(page, "TTL")).ToBeFocusedAsync();
        await Expect(GetTextbox(page, "Value")).ToHaveValueAsync("mine");
        await ActivateAsync(page, "river");
        await Expect(page.Locator("pre")).ToHaveTextAsync("Nistru");
        await ActivateAsync(page, "New key");
        await Expect(GetTextbox(page, "Key")).ToBeFocusedAsync();
        await page.Keyboard.TypeAsync("lake");
        await AssertUsableAsync(page);
        await ActivateAsync(page, "the edit of city in database 0");
        await Expect(GetTextbox(page, "Value")).ToHaveValueAsync("mine");
        await ActivateAsync(page, "Save");

        await Expect(page.Locator("pre")).ToHaveTextAsync("mine");
        await Expect(GetTextbox(page, "Value")).ToHaveCountAsync(0);
        await ActivateAsync(page, "a new key in database 0");
        await Expect(GetTextbox(page, "Key")).ToHaveValueAsync("lake");
    }

    [Theory]
    [InlineData("Overwrite it with mine", "mine")]
    [InlineData("Reload, and discard mine", "theirs")]
    public async Task An_edit_of_a_changed_key_is_compared_and_then_resolved(string choice, string result)
    {
        var page = await EditAsync();
        await ExecuteAsync("SET city theirs");
        await Expect(page.Locator("pre")).ToHaveTextAsync("theirs");

        await ActivateAsync(page, "Save");
        await Expect(page.GetByText("Another client has changed the key")).ToBeVisibleAsync();
        await Expect(page.Locator(".conflict")).ToHaveTextAsync("It is now theirs");
        await Expect(GetTextbox(page, "Value")).ToHaveValueAsync("mine");
        Assert.Equal("$6 theirs", await ExecuteAsync("GET city"));
        await AssertUsableAsync(page);
        await ActivateAsync(page, choice);
        if (result == "theirs")
        {
            await Expect(GetTextbox(page, "Value")).ToHaveValueAsync(result);
            await ActivateAsync(page, "Save");
        }

        await Expect(GetTextbox(page, "Value")).ToHaveCountAsync(0);
        Assert.EndsWith($" {result}", await ExecuteAsync("GET city"));
    }

    [Fact]
    public async Task A_draft_that_is_being_saved_cannot_change_even_in_another_form()
    {
        var page = await EditAsync();
        await Cluster.SetQuorumAsync(5);
        await Cluster.PauseReplicationAsync("follower1");

        await GetButton(page, "Save").ClickAsync();
        await GetButton(page, "river").ClickAsync();
        await GetButton(page, "the edit of city in database 0").ClickAsync();

        await Expect(GetTextbox(page, "Value")).Not.ToBeEditableAsync();
        await Expect(page.GetByText("was not confirmed")).ToBeVisibleAsync();
        await Expect(GetTextbox(page, "Value")).ToBeEditableAsync();
    }

    private async Task<IPage> EditAsync()
    {
        await ExecuteAsync("MSET city Soroca river Nistru");
        var page = await OpenDataAsync(PhoneWidth);
        await ActivateAsync(page, "city");
        await ActivateAsync(page, "Edit value");
        await Expect(GetTextbox(page, "Value")).ToBeFocusedAsync();
        await TypeAsync(page, GetTextbox(page, "Value"), "mine");
        return page;
    }
}
