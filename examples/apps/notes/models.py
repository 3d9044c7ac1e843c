from django.db import models


class Note(models.Model):
    title = models.CharField(max_length=100)

    def get_absolute_url(self) -> str:
        return f"/notes/{self.pk}/"
