from django.contrib.auth.views import LoginView
from django.urls import path
from django.views.generic import CreateView, DeleteView, DetailView, UpdateView

from .models import Note

PAGE = "page.html"

urlpatterns = [
    path("accounts/login/", LoginView.as_view(template_name=PAGE, next_page="/notes/")),
    path("notes/", CreateView.as_view(model=Note, template_name=PAGE, fields=["title"])),
    path("notes/<int:pk>/", DetailView.as_view(model=Note, template_name=PAGE)),
    path("notes/<int:pk>/edit/", UpdateView.as_view(model=Note, template_name=PAGE, fields=["title"])),
    path("notes/<int:pk>/delete/", DeleteView.as_view(model=Note, template_name=PAGE, success_url="/notes/")),
]
